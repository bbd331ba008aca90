package dispatch

import (
	"context"
	"fmt"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/configgate"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
	"github.com/mcpraft/mcpraft/server/calls/task"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// An upstream can run a tool call as a task. The dispatcher waits for that task below the guardrails,
// the cache and the translation of names. They see its status messages as progress, its input requests
// as server-to-client requests, and its result as the response to the call.

// A following is a target's permission to run as an upstream's task.
type following struct {
	request bool                // send the task parameter
	started func(task.Upstream) // can be nil
}

// taskParameter asks a legacy upstream to retain a task for as long as the gateway follows it.
var taskParameter = fmt.Appendf(nil, `{"ttl":%d}`, task.MaxFollow.Milliseconds())

// AcceptsTask reports whether the tool of t can run as a task of protocol version 2025-11-25.
func (t *Target) AcceptsTask() bool { return t.hints.AcceptsTask }

// RequiresTask reports whether the tool of t can run only as such a task.
func (t *Target) RequiresTask() bool { return t.hints.RequiresTask }

// FollowingTask returns a copy of t whose Send waits for the result if the upstream returns a task. If
// request is set, Send asks a legacy upstream for a task. started, if not nil, receives the task, and
// receives it again when t has new Credentials.
func (t *Target) FollowingTask(request bool, started func(task.Upstream)) *Target {
	out := *t
	out.following = &following{request: request, started: started}
	return &out
}

// send sends t's request, and returns the response or the result of its task.
func (d *Dispatcher) send(ctx context.Context, by upstream.Caller, t *Target, await upstream.Await) (*mcp.Message, receipt.Receipt, error) {
	by.Tool = t.definition()
	if t.following == nil {
		return d.upstreams.Deliver(ctx, t.server, by, t.request, await)
	}
	return d.sendAndFollow(ctx, by, t, await)
}

// sendAndFollow is send for a request that can start a task. It is separate because its frame is large.
func (d *Dispatcher) sendAndFollow(ctx context.Context, by upstream.Caller, t *Target, await upstream.Await) (*mcp.Message, receipt.Receipt, error) {
	if t.following.request && !t.RequiresTask() {
		if u, err := d.lookup(t.server); err == nil && u.SessionMode == record.ModePerCall { // a task would end with its session
			t = t.FollowingTask(false, t.following.started)
		}
	}
	var sink upstream.Sink
	request, awaited := t.request, await == nil
	awaitOnce := func() (_ context.Context, _ upstream.Sink, err error) {
		if !awaited {
			awaited = true
			if ctx, sink, err = await(); err != nil {
				return nil, nil, err
			}
		}
		if sink == nil || !t.following.request {
			return ctx, sink, nil
		}
		return ctx, unresumable{sink}, nil
	}
	if t.following.request {
		by.StayInSession()
		request = request.WithParams(mcp.WithField(request.Params(), taskParameter, "task"))
	}
	answer, delivered, err := d.upstreams.Deliver(ctx, t.server, by, request, awaitOnce)
	if err != nil || answer.Err() != nil {
		return answer, delivered, err
	}
	if _, description := task.UpstreamOf(answer.ResultSummary(), t.following.request); description == nil {
		return answer, delivered, nil
	}
	u, description := task.UpstreamOf(answer.Result(), t.following.request)
	if _, _, err := awaitOnce(); err != nil {
		return nil, delivered, fault.New(fault.OutcomeUnknown, "upstream %q started a task, but the gateway cannot wait for it: %v", t.server, err).
			WithDetail(callcause.Detail, callcause.Of(err)).
			WithHint("the call may have been executed")
	}
	u.Instance = delivered.Instance
	if t.following.started != nil && u.ID != "" {
		t.following.started(u)
	}
	answer, err = d.follow(ctx, by, t, u, description, sink)
	return answer, delivered, err
}

// ResumeTask returns the result of a task that another node started at the upstream for t.
func (d *Dispatcher) ResumeTask(ctx context.Context, by upstream.Caller, t *Target, u task.Upstream, s upstream.Sink) (*mcp.Message, error) {
	by.CredentialObserver = (*credentialRecorder)(t)
	return d.resume(ctx, by, t, s, func(s upstream.Sink) (*mcp.Message, error) { return d.follow(ctx, by, t, u, nil, s) })
}

func (d *Dispatcher) follow(ctx context.Context, by upstream.Caller, t *Target, u task.Upstream, description []byte, s upstream.Sink) (*mcp.Message, error) {
	if t.call.followsTask.Store(true); s == nil {
		s = taskSink{}
	}
	by.Ticket, by.Rechecker = configgate.Ticket{}, nil // the call finishes under the configuration that allowed it
	// A poll would recognize another tenant's task, so a new credential need not end this task.
	if u.Created != 0 {
		u.Instance.Identity = 0
	}
	by.Instance, by.AtMostOnce = u.Instance.IfKnown(), false
	by.FollowTask()
	token := mcp.Meta(t.request.Params(), mcp.MetaProgressToken)
	if token == nil && t.following != nil && t.following.started != nil {
		token = []byte("0") // the sink shows progress as the status of the gateway's own task
	}
	reports := 0
	f := task.Follower{
		Upstream: u, Alias: t.server, Ask: s.Ask, InputContext: upstream.WithReplyGate,
		Send: func(ctx context.Context, m *mcp.Message, ask func(context.Context, *mcp.Message) (*mcp.Message, error)) (*mcp.Message, error) {
			if u.Instance.IsZero() && d.moved(t) { // the ID can name another user's task there
				return nil, fault.New(fault.Conflict, "its address was changed").WithDetail(callcause.Detail, callcause.Unavailable)
			}
			if u.Replica != "" {
				m = m.WithParams(mcp.WithField(m.Params(), mcp.Quote(u.Replica), "_meta", upstream.MetaReplica))
			}
			if m.Method() != mcp.TasksCancel && d.RecordCredentials(ctx, by, t) && t.following != nil && t.following.started != nil {
				t.following.started(u)
			}
			by := by
			if m.Method() == mcp.TasksUpdate {
				by.Rechecker = upstream.ReplyGateOf(ctx)
			} else if t.call.secretsKnown { // only updates are sent by other goroutines
				t.call.secretsKnown = d.retainSecrets(ctx, by, t)
			}
			return d.upstreams.Call(ctx, t.server, by, m, upstream.Awaiting(ctx, taskSink{ask}))
		},
		Report: func(message string) {
			if token != nil {
				reports++
				s.Notification(mcp.Notification(mcp.Progress, fmt.Appendf(nil, `{"progressToken":%s,"progress":%d,"message":%s}`, token, reports, mcp.Quote(message))))
			}
		},
	}
	answer, err := f.Follow(ctx, description)
	if err != nil {
		return nil, err
	}
	return answer.WithID(t.request.ID()), nil
}

// unresumable hides the position of a stream whose response is not the result of the call.
type unresumable struct{ upstream.Sink }

func (unresumable) Progressed(string, string, mcp.ID) {}

// A taskSink receives the messages that precede the response to a request about a task. It drops
// notifications, which can concern another task of a shared upstream session.
type taskSink struct {
	ask func(context.Context, *mcp.Message) (*mcp.Message, error) // nil rejects requests
}

func (taskSink) Notification(*mcp.Message)         {}
func (taskSink) Progressed(string, string, mcp.ID) {}

func (s taskSink) Ask(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	if s.ask == nil {
		return nil, mcp.NoMethod(m.Method())
	}
	return s.ask(ctx, m)
}
