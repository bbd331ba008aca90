package router

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/calls/task"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// maxAsks limits the requests of a legacy upstream during one detached call.
const maxAsks = 100

// A backgroundCall is a call in its own goroutine, so that the client's request can end first. Its
// messages go to one recipient at a time, in this order:
//
//	waiting   the request that started the call
//	detached  a stream in a shared session, once a legacy upstream has asked for input (retry.go)
//	task      a task, once the call is slow or the upstream has started a task (task_run.go)
type backgroundCall struct {
	callLoop
	can    mcp.ClientCapabilities
	cancel context.CancelCauseFunc

	draft *task.Task // for the promotion; nil if the client does not support tasks

	mu       sync.Mutex // held while a message is sent, and while the recipient changes
	waiting  *modernCall
	done     chan outcome // for waiting; capacity 1
	detached *session.Call
	unlink   func() bool // stops the cancellation by detached
	task     *task.Run

	checkpoint  task.Checkpoint
	stored      storedCallCache
	asks, asked int // open and total requests
	silence     *time.Timer
	ended       bool
}

// An outcome ends the wait of the request that started a backgroundCall.
type outcome struct {
	answer *mcp.Message
	err    error
	round  *round // if not nil, the call was detached

	continues bool // the call is still running
}

// newBackgroundCall returns a call that ends with ctx. q and to must come from outliving.
func (r *Router) newBackgroundCall(ctx context.Context, q *exchange.Request, to *dispatch.Target, caller upstream.Caller) *backgroundCall {
	caller.Request = q
	b := &backgroundCall{can: mcp.ParseClientCapabilities(caller.Capabilities)}
	b.callLoop = callLoop{r: r, q: q, to: to, caller: caller, client: b}
	b.ctx, b.cancel = context.WithCancelCause(ctx)
	return b
}

// start runs call in the background, and passes its outcome to the recipient at that time.
func (b *backgroundCall) start(call func() (*mcp.Message, error)) {
	release := capacity.UsageOf(b.ctx).Retain()
	run := func(lifetime context.Context) {
		defer release()
		defer b.cancel(nil)
		defer context.AfterFunc(lifetime, func() { b.cancel(errStopping()) })()
		var answer *mcp.Message
		err := supervise.Contain(func() (err error) {
			answer, err = call()
			return err
		})
		if p, ok := errors.AsType[*supervise.Panic](err); ok {
			b.r.log.Error("a call panicked", "request_id", b.q.ID, "error", p)
		}
		b.finish(lifetime, answer, err)
	}
	if !b.r.background.run(run) {
		release()
		b.cancel(errStopping())
		b.finish(b.ctx, nil, errStopping())
	}
}

// runInBackground is like run, but can return an input_required result or a task while the call
// continues.
func (c *modernCall) runInBackground() (*mcp.Message, error) {
	ctx := c.ctx
	q, to := outliving(c.q, c.to)
	b := c.r.newBackgroundCall(context.WithoutCancel(ctx), q, to, c.caller)
	b.waiting, b.done, b.askedLogin = c, make(chan outcome, 1), c.askedLogin
	if c.tasks {
		b.draft = c.r.draftOf(c.q, c.m, c.to, "")
		b.followTasks(!c.profile.modern())
		defer context.AfterFunc(c.r.draining, b.promoteIfSilent)()
	}
	b.start(func() (*mcp.Message, error) { return b.run(nil) })
	var o outcome
	select {
	case o = <-b.done:
	case <-ctx.Done():
		b.cancel(context.Cause(ctx))
		o = <-b.done
	}
	if !o.continues {
		c.stopTimer() // the transport reads c.m when the stream opens
		*c.m, c.to = *b.to.Message(), b.to.RecordingOn(c.m)
		c.m.Request = c.q
		return o.answer, o.err
	}
	continues(c.m, c.to)
	if o.round != nil {
		return o.round.read(ctx)
	}
	return o.answer, nil
}

// followTasks lets the upstream run the call as a task, which promotes the call.
func (b *backgroundCall) followTasks(legacy bool) {
	b.to = b.to.FollowingTask(legacy && b.to.AcceptsTask(), func(u task.Upstream) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.checkpoint = b.afterSend(task.Checkpoint{UpstreamTask: u.ID, Modern: u.Modern, Replica: u.Replica, Created: u.Created, Instance: u.Instance})
		if b.task == nil {
			b.promote()
		} else if err := b.task.Save(b.ctx, b.checkpoint); err != nil {
			b.r.log.DebugContext(b.ctx, "cannot record an upstream's task", "request_id", b.q.ID, "error", err)
		}
	})
}

func (b *backgroundCall) open() (context.Context, upstream.Sink, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.waiting != nil {
		b.waiting.openAt(b.to.Received().Add(b.r.streamDelay(b.q)))
		if b.silence == nil && b.draft != nil && b.r.promoteAfter > 0 && !b.awaitsLogin.Load() {
			b.silence = time.AfterFunc(b.r.promoteAfter, b.promoteIfSilent)
		}
	}
	return b.ctx, b, nil
}

func (b *backgroundCall) streamAt(at time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.waiting != nil {
		b.waiting.streamAt(at)
	}
}

// recipient returns the request that waits for the call and the call's task. At most one is not nil.
func (b *backgroundCall) recipient() (*modernCall, *task.Run) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waiting, b.task
}

func (b *backgroundCall) canElicit() mcp.ClientCapabilities {
	if waiting, _ := b.recipient(); waiting != nil {
		return waiting.can
	}
	return mcp.ClientCapabilities{ElicitationForm: b.can.ElicitationForm} // a task does not wait for a login
}

func (b *backgroundCall) elicit(ctx context.Context, held record.ApprovalID, params []byte) []byte {
	waiting, run := b.recipient()
	if waiting != nil {
		return waiting.elicit(ctx, held, params)
	} else if run != nil {
		run.Reached(task.Checkpoint{Approval: held})
	}
	return elicitWith(ctx, b.Ask, params)
}

func (b *backgroundCall) hold() (time.Duration, context.Context) {
	if waiting, _ := b.recipient(); waiting != nil {
		return waiting.hold()
	}
	return 0, b.ctx // a task waits without an owner
}

func (b *backgroundCall) inputAsker(result []byte) (asker, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.task == nil {
		b.ended = true // prevents a promotion
		return nil, false
	}
	if len(result) <= task.MaxInputBytes {
		b.task.Reached(b.afterSend(task.Checkpoint{Round: string(result)}))
	}
	return b.Ask, true
}

// beforeResend clears the checkpoint of a task, or another node could send the same request.
func (b *backgroundCall) beforeResend() error {
	if _, run := b.recipient(); run != nil {
		if err := run.Save(b.ctx, task.Checkpoint{}); err != nil {
			return fault.New(fault.OutcomeUnknown, "cannot continue the task: %v; the tool may have partly run", err).
				WithDetail(callcause.Detail, callcause.Unavailable)
		}
	}
	return nil
}

// heard restarts the time until the promotion. b.mu must be held.
func (b *backgroundCall) heard() {
	if b.silence != nil && b.task == nil && !b.ended {
		b.silence.Reset(b.r.promoteAfter)
	}
}

func (b *backgroundCall) promoteIfSilent() {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.silence == nil, b.asks > 0, b.ended:
	case b.awaitsQuota.Load(): // a canceled task could not report that the call was not sent
		b.silence.Reset(time.Second)
	default:
		b.promote()
	}
}

// promote turns the call into a task, and sends that as the call's result. If the task cannot be
// created, the call continues as before. b.mu must be held.
func (b *backgroundCall) promote() {
	if b.task != nil || b.ended || b.ctx.Err() != nil {
		return
	}
	b.draft.State.Checkpoint = b.checkpoint
	run, err := b.r.tasks.Start(b.ctx, b.draft, b.cancel)
	if err != nil {
		b.r.log.DebugContext(b.ctx, "cannot turn a call into a task", "request_id", b.q.ID, "error", err)
		b.heard()
		return
	}
	b.respond(outcome{answer: mcp.Answer(b.to.Request().ID(), b.draft.Handle(true)), continues: true})
	b.task, b.draft = run, nil
	becameTask(b.to)
}

// respond sends the call's result to the waiting request or the detached stream, which then receives
// nothing more. b.mu must be held.
func (b *backgroundCall) respond(o outcome) {
	if b.detached == nil {
		b.done <- o
		b.waiting = nil
		return
	}
	if o.err != nil {
		o.answer = mcp.Failed(b.detached.Request(), mcp.FromFault(o.err, b.q.ID))
	}
	b.unlink()
	b.detached.Finish(traceToolError(b.q, o.answer))
	b.detached = nil
}

// finish handles the outcome of the call. lifetime limits the wait for commits.
func (b *backgroundCall) finish(lifetime context.Context, answer *mcp.Message, err error) {
	b.mu.Lock()
	if b.ended = true; b.silence != nil {
		b.silence.Stop()
	}
	waited, promoted := b.waiting != nil, b.task != nil
	if err != nil && !waited {
		err = ended(b.ctx, err)
	}
	if !promoted {
		b.respond(outcome{answer: answer, err: err})
	}
	b.mu.Unlock()
	if promoted {
		b.finishTask(lifetime, answer, err)
	} else if !waited { // otherwise the transport reports it
		b.r.report(b.to, answer, err)
	}
}

// resume returns the response to a call whose node has failed.
func (b *backgroundCall) resume(u session.ResumePoint) (*mcp.Message, error) {
	var stored storedCall
	if u.Call != "" && record.Unmarshal([]byte(u.Call), &stored) == nil {
		b.to.AddCredentials(stored.Credentials)
		b.to.ResumeFrom(stored.Instance)
	}
	b.checkpoint = b.afterSend(task.Checkpoint{Protocol: u.Protocol, Instance: b.to.StreamsFrom()})
	return b.run(func() (*mcp.Message, error) { return b.resumeStream(u, b.to.Request().ID()) })
}

// Notification implements upstream.Sink.
func (b *backgroundCall) Notification(m *mcp.Message) {
	b.mu.Lock()
	defer b.mu.Unlock()
	progress := m.Method() == mcp.Progress
	switch {
	case b.task != nil && progress:
		b.task.Report(statusOfProgress(m.Params()))
	case b.waiting != nil:
		b.waiting.Notification(m)
	case b.detached != nil && (progress || m.Method() == mcp.LogMessage):
		b.detached.Notify(m)
	}
	if progress {
		b.heard()
	}
}

// Progressed implements upstream.Sink.
func (b *backgroundCall) Progressed(eventID, upstreamSession string, request mcp.ID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.checkpoint.Protocol == "" {
		b.checkpoint = task.Checkpoint{Protocol: string(b.r.legacyVersion(b.to.Server(), b.caller)), Instance: b.to.StreamsFrom()}
	}
	b.checkpoint = b.afterSend(b.checkpoint) // a reply or a resumed stream can add credentials
	b.checkpoint.LastEventID, b.checkpoint.Session, b.checkpoint.RequestID = eventID, upstreamSession, string(request)
	if b.task != nil {
		b.task.Reached(b.checkpoint)
	} else if b.detached != nil {
		b.detached.Reached(b.position())
	}
}

// position returns the point from which another node continues a detached call. b.mu must be held.
func (b *backgroundCall) position() session.ResumePoint {
	u := resumePoint(b.to.Server(), b.checkpoint)
	if b.checkpoint.Credentials != "" || !b.checkpoint.Instance.IsZero() { // the client's retry has the rest of the call
		u.Call = b.stored.get(b.to)
	}
	return u
}

func resumePoint(alias string, c task.Checkpoint) session.ResumePoint {
	return session.ResumePoint{Alias: alias, Protocol: c.Protocol, Session: c.Session, Request: mcp.ID(c.RequestID), LastEventID: c.LastEventID}
}

// Ask implements upstream.Sink. If the client does not respond in time, it cancels the call.
func (b *backgroundCall) Ask(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	if err := checkInputRequest(m, b.can); err != nil {
		return nil, err
	}
	ask, err := b.beginAsk()
	if err != nil {
		return nil, err
	}
	defer func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.asks--
		b.to.SetAwaitsClient(b.asks > 0)
		b.heard()
	}()
	defer b.r.limitInput(m, b.cancel).Stop()
	reply, err := ask(ctx, m)
	if err == nil {
		b.to.Detach() // the client is still there
	}
	return reply, err
}

// beginAsk returns the function that reaches the client. It detaches the call if necessary.
func (b *backgroundCall) beginAsk() (asker, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.asked++; b.asked > maxAsks {
		err := fault.New(fault.OutcomeUnknown, "the call was canceled, because upstream %q sent more than %d requests; the tool may have partly run", b.to.Server(), maxAsks).
			WithDetail(callcause.Detail, callcause.BadResponse)
		b.cancel(err)
		return nil, err
	}
	if b.waiting != nil {
		if err := b.detach(); err != nil {
			return nil, err
		}
	}
	b.asks++
	b.to.SetAwaitsClient(true)
	if b.task != nil {
		return b.task.Ask, nil
	}
	call := b.detached
	return func(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
		reply, err := call.Ask(ctx, m)
		if cause := context.Cause(call.Context()); cause != nil {
			b.cancel(cause) // before the upstream receives err, because another node may continue the call
		}
		return reply, err
	}, nil
}

// detach moves the call from the waiting request to a stream. b.mu must be held.
func (b *backgroundCall) detach() error {
	id := mcp.TextID(rand.Text()[:12])
	call, live, start, err := b.r.sessions.Detach(b.ctx, b.q.Caller.Principal, b.q.Caller.UpstreamHolder(), b.to.Server(), upstream.SharedCapabilities(b.caller.Capabilities), id)
	if err != nil {
		return err
	}
	call.Reached(b.position())
	b.respond(outcome{round: &round{modernCall: b.waiting, live: live, state: requestState{Session: live.ID, Request: id, Last: start}}, continues: true})
	b.detached = call
	if !b.to.ApprovedAndLate() { // otherwise the client can miss the form, and its retry needs the result
		b.to.Detach()
	}
	b.unlink = context.AfterFunc(call.Context(), func() { b.cancel(context.Cause(call.Context())) })
	return nil
}
