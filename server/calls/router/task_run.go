package router

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/configgate"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/calls/task"
	"github.com/mcpraft/mcpraft/server/policy/approval"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A tool call becomes a task in one of three ways: a legacy client requests it (startTask), a modern
// client's call is slow (detach.go), or it waits for an approval (holdAsTask). This file runs such
// calls. task_methods.go serves the clients that poll them.

// draftOf returns the task for the tool call m. session is "" for a modern client.
func (r *Router) draftOf(q *exchange.Request, m *exchange.Message, to *dispatch.Target, session string) *task.Task {
	request := task.NewRequest(m.Params(), session, &q.Caller)
	request.ID, request.Sender = q.ID, processHash(q)
	return &task.Task{Principal: q.Caller.Principal, Endpoint: q.Alias, Server: to.Server(), Tool: to.Item(), Request: request}
}

// becameTask records that the client reads all further messages of a call from its task.
func becameTask(to *dispatch.Target) {
	if !to.ApprovedAndLate() { // otherwise the client can miss the task's ID, and its retry needs the result
		to.Detach()
	}
	to.TaintOnRead()
}

// startTask handles a session's tool call that has the task parameter. It creates the task before it
// sends the call, so that no tool runs without a task that the client can poll.
func (r *Router) startTask(ctx context.Context, q *exchange.Request, m *exchange.Message, to *dispatch.Target, l *session.Live, s exchange.Stream) (exchange.Answer, error) {
	draft := r.draftOf(q, m, to, l.ID)
	if ttl := mcp.Field(m.Params(), "task", "ttl"); ttl != nil && string(ttl) != "null" {
		ms, err := strconv.ParseFloat(string(ttl), 64)
		if err != nil || ms < 0 {
			return inOK(reject(q, m, mcp.InvalidParams("invalid params.task.ttl: must be a number of milliseconds, and not negative"))), nil
		}
		draft.Retention = uint64(min(max(ms, float64(task.MinRetention.Milliseconds())), float64(task.MaxRetention.Milliseconds())))
	}
	l, err := r.beforeFirstUse(ctx, l, to)
	if err != nil {
		return exchange.Answer{}, err
	}
	caller, path, err := r.taskCaller(q, to.Server(), l)
	if err != nil {
		return exchange.Answer{}, err
	}
	r.sessions.RecordCall(l)
	create := func(ctx context.Context) (err error) {
		q, to := outliving(q, to.Without("task"))
		to.Message().Ticket = configgate.Ticket{} // a task cannot be decided again from the beginning
		becameTask(to)
		b := r.newBackgroundCall(context.WithoutCancel(ctx), q, to, caller)
		b.followTasks(!path.upstream.Modern())
		if b.task, err = r.tasks.Start(ctx, draft, b.cancel); err != nil {
			to.Refund()
			return notStarted(err)
		}
		b.start(func() (*mcp.Message, error) { return b.run(nil) })
		return nil
	}
	w := &sessionCall{live: l, path: path, request: ctx, stream: s}
	switch err = r.dispatcher.Count(ctx, to); {
	case err == nil:
		err = create(ctx)
	case switched(err):
		return exchange.Answer{}, err
	case errors.Is(err, dispatch.ErrMustWait):
		w.callLoop = callLoop{r: r, q: q, to: to, caller: caller, client: w, ctx: untilCanceled(ctx, m)}
		defer capacity.UsageOf(ctx).Untrack((*reclaimableCall)(w))
		if err = w.awaitQuotaForTask(); err == nil {
			err = create(w.ctx)
		}
	default:
		err = notStarted(err)
	}
	var response *mcp.Message
	if err != nil {
		response = mcp.Failed(m.ID(), mcp.FromFault(to.Reject(err), q.ID))
	} else {
		continues(m, to)
		response = mcp.Answer(m.ID(), draft.Handle(false))
	}
	if w.call != nil {
		return w.call.Finish(response), nil
	}
	return exchange.Answer{Message: response}, nil
}

// notStarted returns the error for a call whose task was not created. The tool has certainly not run,
// even if the commit's outcome is unknown.
func notStarted(err error) error {
	switch kind := fault.Of(err); {
	case errors.Is(err, mcp.ErrRateLimited):
		return err
	case kind == fault.Quota, kind == fault.TooLarge:
		return fault.New(fault.Quota, "cannot create a task: %v", fault.As(err).Message).WithHint("fetch the results of earlier tasks, or cancel them")
	default:
		return fault.New(fault.Unavailable, "cannot create a task, so the tool was not called: %v", err).WithHint("try again").After(time.Second)
	}
}

// taskCaller is like sessionCaller, for a call that runs as a task. Its input requests do not depend on
// the current request.
func (r *Router) taskCaller(q *exchange.Request, alias string, l *session.Live) (upstream.Caller, eras, error) {
	caller, path, err := r.sessionCaller(q, alias, l)
	path.bridged = true
	r.declare(&caller, l.Record.Capabilities, path, true)
	return caller, path, err
}

// holdAsTask returns a task for a modern client's call that waits for the approval h, or nil if it
// cannot be created.
func (c *modernCall) holdAsTask(ctx context.Context, h *approval.Held) *mcp.Message {
	draft := c.r.draftOf(c.q, c.m, c.to, "")
	draft.State = task.State{Message: h.Status(), Checkpoint: task.Checkpoint{Approval: h.ID}}
	if draft.Request.Partial || c.r.tasks.Hold(ctx, draft, h.UsableFor()) != nil {
		return nil
	}
	c.m.Task = draft.ID.String()
	return mcp.Answer(c.m.ID(), draft.Handle(true))
}

// ownResponse is the ID of a stored response from the gateway, to which no guardrail applies.
var ownResponse = mcp.TextID("io.github.mcpraft")

// finishTask stores the outcome of a task's call, or lets the task wait for its approval.
func (b *backgroundCall) finishTask(lifetime context.Context, answer *mcp.Message, err error) {
	b.to.Message().Task = b.task.ID().String()
	b.r.report(b.to, answer, err)
	h, held := dispatch.HeldOf(err)
	_, needsLogin := exchange.LoginOf(err)
	switch {
	case isRevocation(b.denial):
		b.task.Revoke(lifetime)
		return
	case held && h.State.Active():
		at := task.Checkpoint{Approval: h.ID, AskAgain: h.AwaitsRequester() && b.r.draining.Err() != nil}
		b.task.AwaitApproval(lifetime, at, h.Status(), h.UsableFor())
		return
	case held:
		answer, _ = heldResponse(b.to, nil, h)
	case needsLogin:
		answer = b.r.withoutLogin(b.q, b.to, err)
	case err != nil && (errors.Is(context.Cause(b.ctx), task.Released{}) || lifetime.Err() != nil):
		answer = nil
	case err != nil:
		answer = mcp.Failed(b.to.Request().ID(), mcp.FromFault(err, b.q.ID))
	}
	if answer != nil && b.to.Relayed() {
		answer = answer.WithID(b.to.StoredID())
	} else if answer != nil {
		answer = answer.WithID(ownResponse)
	}
	b.task.End(lifetime, b.q.Caller.Principal, traceToolError(b.q, answer))
}

// statusOfProgress returns the status message for the params of a progress notification.
func statusOfProgress(params []byte) string {
	message, _ := mcp.Text(mcp.Field(params, "message"))
	progress := fmt.Sprintf("Progress: %.32s", mcp.Field(params, "progress"))
	if total := mcp.Field(params, "total"); total != nil {
		progress += fmt.Sprintf(" of %.32s", total)
	}
	return cmp.Or(message, progress)
}

// adopt continues a task that has no owner, with the credentials of the request that polls it. It
// reports whether it did. A task that waits for an approval continues only after the decision.
func (p *polledTask) adopt(ctx context.Context) bool {
	r, from := p.r, p.State.Checkpoint
	if !p.Status.Active() || !p.Owner.IsZero() || p.Request.Partial || r.draining.Err() != nil {
		return false
	}
	var denial error
	if from.Approval != 0 {
		wasAsking := from.AskAgain || len(p.State.Inputs) > 0
		switch h, err := r.dispatcher.Approval(ctx, from.Approval); {
		case err != nil, h.State == record.ApprovalPending && !wasAsking:
			return false
		case !h.State.Active() && h.State != record.ApprovalUsed:
			denial = h
		}
	}
	q, to := outliving(p.q, p.to)
	q.ID = cmp.Or(p.Request.ID, q.ID)
	to = r.continuing(to, p.Task)
	becameTask(to)
	b := r.newBackgroundCall(context.WithoutCancel(ctx), q, to, upstream.Caller{})
	var err error
	if b.task, err = r.tasks.Adopt(ctx, p.Task, b.cancel); err != nil {
		b.cancel(nil)
		return false
	}
	request := p.Request
	b.start(func() (*mcp.Message, error) {
		if denial != nil {
			return nil, exchange.Deny(exchange.DeniedApproval, denial)
		}
		return b.continueFrom(request, from)
	})
	return true
}

// continuing binds to to the server that has received the call of t, if that call was sent.
func (r *Router) continuing(to *dispatch.Target, t *task.Task) *dispatch.Target {
	switch from := t.State.Checkpoint; {
	case !from.Destination.IsZero():
		return r.dispatcher.ContinuingAt(to, from.Destination)
	case from.Approval == 0:
		return r.dispatcher.ContinuingSince(to, t.Created)
	default:
		return to
	}
}

// maxStoredCredentials limits the bytes of task.Checkpoint.Credentials.
const maxStoredCredentials = 16 << 10

// afterSend completes a checkpoint of a call that was sent.
func (b *backgroundCall) afterSend(c task.Checkpoint) task.Checkpoint {
	c.Destination, c.Credentials = b.to.Destination(), b.to.Credentials(maxStoredCredentials)
	return c
}

// restoreFor is how long a new owner waits for a leader or for the upstream before the task fails.
const restoreFor = 30 * time.Second

// restoreCanceledFor is the same limit for a task that has been canceled.
const restoreCanceledFor = 2 * time.Second

// continueFrom runs the call of an adopted task from its checkpoint.
func (b *backgroundCall) continueFrom(request task.Request, from task.Checkpoint) (answer *mcp.Message, err error) {
	b.to.AddCredentials(from.Credentials)
	legacy, err := b.restoreCaller(b.ctx, request)
	for until := time.Now().Add(restoreFor); err != nil && fault.Of(err).Retryable() && time.Now().Before(until) && wait.Sleep(b.ctx, reopenPause) == nil; {
		legacy, err = b.restoreCaller(b.ctx, request)
	}
	if err != nil && b.ctx.Err() != nil && from.InFlight() { // the upstream still needs the cancellation
		ctx, stop := context.WithTimeout(context.WithoutCancel(b.ctx), restoreCanceledFor)
		defer stop()
		legacy, err = b.restoreCaller(ctx, request)
	}
	if err == nil {
		b.followTasks(legacy)
	}
	switch {
	case from.Approval != 0 && err != nil:
		return nil, err
	case from.Approval != 0:
		return b.run(nil)
	case err != nil:
	case from.Round != "":
		return b.run(func() (*mcp.Message, error) { return mcp.Answer(b.to.Request().ID(), []byte(from.Round)), nil })
	case from.UpstreamTask != "":
		return b.run(func() (*mcp.Message, error) {
			ctx, sink, _ := b.Await() // open cannot fail
			return b.r.dispatcher.ResumeTask(ctx, b.caller, b.to, task.Upstream{ID: from.UpstreamTask, Modern: from.Modern, Replica: from.Replica, Created: from.Created, Instance: from.Instance}, sink)
		})
	default:
		b.to.ResumeFrom(from.Instance)
		if answer, err = b.resume(resumePoint(b.to.Server(), from)); err == nil || b.ctx.Err() != nil {
			return answer, err
		}
	}
	return nil, fault.New(fault.OutcomeUnknown, "the node that ran the task was lost, and this node cannot continue it (%v); the tool may have run: %w", err, mcp.ErrNodeLost).
		WithHint("check whether it took effect before you retry")
}

// restoreCaller gives b the identity with which the task's client reaches the upstream, and reports
// whether the upstream is of the legacy era.
func (b *backgroundCall) restoreCaller(ctx context.Context, request task.Request) (legacy bool, err error) {
	var path eras
	if request.Session != "" {
		l, err := b.r.sessions.Get(ctx, request.Session, b.q.Caller.Principal)
		if err != nil {
			return false, fault.New(fault.Of(err), "cannot use the session that created the task: %v", fault.As(err).Message)
		}
		if b.caller, path, err = b.r.taskCaller(b.q, b.to.Server(), l); err != nil {
			return false, err
		}
	} else {
		b.caller = modernCaller(b.q, &claim{meta: mcp.Field(request.Params, "_meta")})
		p, err := b.r.profile(ctx, b.to.Server(), b.caller)
		if err != nil {
			return false, err
		}
		path = modernPath(p.version)
		b.r.declare(&b.caller, b.caller.Capabilities, path, true)
	}
	b.can = mcp.ParseClientCapabilities(b.caller.Capabilities)
	return !path.upstream.Modern(), nil
}
