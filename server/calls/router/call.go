package router

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A sessionCall is a session's request in flight at an upstream. It relays the messages that
// precede the response.
type sessionCall struct {
	callLoop // its context is replaced by that of call, once call is set
	live     *session.Live
	path     eras
	request  context.Context // of the client's request, which ends with a disconnect
	stream   exchange.Stream
	call     *session.Call  // nil if the response arrived before a call had to be opened
	former   *catalog.Slice // at an aggregate, the listing before the upstream reported a change
	stored   storedCallCache
	logs     *heldLogs // nil unless the client limits the size of an event
}

// arrive makes m cancelable if it is a session's request that can do work at an upstream.
func (r *Router) arrive(ctx context.Context, q *exchange.Request, m *exchange.Message) {
	method := m.Method()
	if _, _, lists := catalog.ListOf(method); q.HasSession && m.Kind() == mcp.KindRequest && !lists && method != mcp.Ping && !isTask(method) {
		r.sessions.Arrive(ctx, q, m)
	}
}

// untilCanceled returns a context that a cancellation of m ends, but a disconnect does not. m can be nil.
func untilCanceled(ctx context.Context, m *exchange.Message) context.Context {
	if m == nil || m.Cancellation == nil {
		return context.WithoutCancel(ctx)
	}
	return m.Cancellation
}

// call sends a session's request to its upstream and returns the response. A client disconnect does
// not cancel the request. After a successful result, note, if not nil, records the change before
// the client receives the response.
func (r *Router) call(ctx context.Context, q *exchange.Request, to *dispatch.Target, l *session.Live, s exchange.Stream, note func(context.Context) error) (exchange.Answer, error) {
	if err := admit(ctx, to); fault.Of(err) == fault.Quota {
		return exchange.Answer{}, err
	} else if err != nil { // not HTTP 503, because the node still serves the session's other upstreams
		return exchange.Answer{Message: mcp.Failed(to.Request().ID(), withRequestID(q, mcp.FromFault(err, q.ID)))}, nil
	}
	l, err := r.beforeFirstUse(ctx, l, to)
	if err != nil {
		return exchange.Answer{}, err
	}
	caller, path, err := r.sessionCaller(q, to.Server(), l)
	if err != nil {
		return exchange.Answer{}, err
	}
	method := to.Request().Method()
	if method == mcp.ToolsCall {
		to = to.Without("task") // a server that has not offered tasks must ignore it
		switch modern := path.upstream.Modern(); {
		case modern: // a rejection for lack of the extension would not prove that the tool did not run
			r.declare(&caller, l.Record.Capabilities, path, true)
			to = to.FollowingTask(false, nil)
		case to.RequiresTask():
			to = to.FollowingTask(true, nil)
		}
	}
	if method == mcp.ToolsCall || dispatch.UsesItem(method) {
		r.sessions.RecordCall(l)
	}
	caller.QuietFor, caller.Consumes = r.streamDelay(q), true
	w := &sessionCall{live: l, path: path, request: ctx, stream: s}
	w.r, w.q, w.to, w.caller, w.client, w.ctx = r, q, to, caller, w, untilCanceled(ctx, to.Message())
	if r.mirrorsStream(q) {
		w.logs = &heldLogs{until: time.Now().Add(caller.QuietFor)}
	}
	id := to.Request().ID()
	defer capacity.UsageOf(ctx).Untrack((*reclaimableCall)(w))
	earlier, continued := s.(*openedCall)
	if continued {
		w.setCall(earlier.call)
	} else if !r.sessions.Begin(l, id) {
		_, _, err = w.open()
	}
	var answer *mcp.Message
	if err == nil {
		answer, err = w.do(note)
	}
	if err != nil && w.ctx.Err() != nil {
		_, _, _ = w.open() // so that Finish withholds the response
	}
	if refused, ok := errors.AsType[*notOpenedError](err); ok {
		return exchange.Answer{}, refused.error
	}
	switch {
	case switched(err) && w.call != nil:
		return exchange.Answer{}, &openedCall{s, w.call}
	case switched(err):
		return exchange.Answer{}, err
	case err != nil && fault.As(err).Details[callcause.Detail] == callcause.UnknownName: // the session's server is gone
		answer = mcp.Failed(id, withRequestID(q, mcp.FromRejection(err, q.ID)))
	case err != nil:
		answer = mcp.Failed(id, withRequestID(q, mcp.FromFault(err, q.ID)))
	}
	if continued {
		return exchange.Answer{Message: answer}, nil
	}
	if w.call == nil {
		r.sessions.Answered(l, id)
		return exchange.Answer{Message: answer}, nil
	}
	if w.logs != nil && answer != nil && answer.Size() < adaptationOf(q).maxEvent { // otherwise the logs would cost the result
		w.logs.release(w.call.Notify)
	}
	return w.call.Finish(answer), nil
}

// A notOpenedError reports why the session accepts no more calls. The transport maps it to an HTTP
// status.
type notOpenedError struct{ error }

func (e *notOpenedError) Unwrap() error { return e.error }

// open opens the call in its session. It is called if the upstream does not respond immediately.
func (w *sessionCall) open() (context.Context, upstream.Sink, error) {
	if w.call == nil {
		call, err := w.r.openCall(w.ctx, w.q, w.live, w.to.Message(), w.stream, w.progress)
		if err != nil {
			return nil, nil, &notOpenedError{err}
		}
		w.setCall(call)
	}
	return w.ctx, w, nil
}

func (w *sessionCall) setCall(call *session.Call) {
	w.call, w.ctx = call, call.Context()
	capacity.UsageOf(w.request).Track((*reclaimableCall)(w))
}

// streamAt does nothing for an upstream that supports the modern era, in which it would have responded with JSON.
// The client can have a session only because of another upstream.
func (w *sessionCall) streamAt(at time.Time) {
	if s, listed := w.r.catalog.Now().All.Slice(w.to.Server()); w.call != nil && !(listed && s.SpeaksModern()) {
		w.logs.release(w.call.Notify)
		w.call.StreamAt(at)
	}
}

// openCall opens the request m of a session.
func (r *Router) openCall(ctx context.Context, q *exchange.Request, l *session.Live, m *exchange.Message, s exchange.Stream, progress func(*mcp.Message)) (*session.Call, error) {
	_, batched := s.(shared)
	return r.sessions.OpenCall(ctx, l, m.ID(), s, session.CallOptions{
		JSONOnly: q.JSONOnly,
		Shared:   batched || q.Connection != nil,
		Tool:     m.AcceptsToolError(),
		StreamAt: m.Began.Add(r.streamDelay(q)),
		Progress: progress,
	})
}

// do runs the call and returns the response for the client.
func (w *sessionCall) do(note func(context.Context) error) (*mcp.Message, error) {
	answer, err := w.upstreamResponse()
	if err != nil && w.to.Started() {
		return nil, session.Interrupted(ended(w.ctx, err))
	} else if err != nil {
		return nil, ended(w.ctx, err)
	}
	if note != nil && answer.Err() == nil {
		if err := note(w.ctx); err != nil {
			return nil, err
		}
	}
	if w.to.Request().Method() == mcp.ToolsList && answer.Err() == nil {
		answer = answer.WithResult(taskListingOf(w.live).convert(answer.Result()))
	}
	return w.r.forLegacy(w.q, w.to.Request(), w.path, traceToolError(w.q, answer)), nil
}

// ended returns the reason why a call ended. It replaces a timeout error with the context's cause,
// which is more specific.
func ended(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil && fault.Of(err) == fault.Timeout {
		return cause
	}
	return err
}

// upstreamResponse runs the call, and converts the outcomes that the legacy era cannot express.
func (w *sessionCall) upstreamResponse() (*mcp.Message, error) {
	answer, err := w.run(nil)
	if _, ok := exchange.LoginOf(err); ok && w.ctx.Err() == nil {
		return w.r.withoutLogin(w.q, w.to, err), nil
	}
	if err != nil || answer.Err() != nil || !w.path.differ() && !isModern(answer.ResultSummary()) {
		return heldResponse(w.to, answer, err)
	}
	w.sawModernResult()
	if kind := mcp.ResultType(answer.ResultSummary()); kind != mcp.ResultComplete {
		return failure(w.to.Request(), withRequestID(w.q, unsupportedResult(kind))), nil
	}
	return answer, nil
}

// sawModernResult handles an upstream that was upgraded since the session was opened.
func (w *sessionCall) sawModernResult() { w.path.upstream = max(w.path.upstream, mcp.V20260728) }

func (w *sessionCall) canElicit() mcp.ClientCapabilities {
	if w.q.JSONOnly {
		return mcp.ClientCapabilities{}
	}
	return mcp.ParseClientCapabilities(w.live.Record.Capabilities)
}

func (w *sessionCall) elicit(ctx context.Context, _ record.ApprovalID, params []byte) []byte {
	ctx, cancel := context.WithTimeout(ctx, w.r.inputTimeout)
	defer cancel()
	return elicitWith(ctx, w.call.Ask, params)
}

func (w *sessionCall) hold() (time.Duration, context.Context) { return w.r.approvalHold, w.request }

func (w *sessionCall) inputAsker([]byte) (asker, bool) {
	if w.sawModernResult(); w.q.JSONOnly {
		return nil, true
	}
	return w.forward, true
}

func (*sessionCall) beforeResend() error { return nil }

// isModern reports whether result has a resultType, which only modern results do.
func isModern(result []byte) bool {
	return bytes.Contains(result, []byte(`"resultType"`)) && mcp.Field(result, "resultType") != nil
}

// Notification forwards a notification that the upstream sends during the call.
func (w *sessionCall) Notification(m *mcp.Message) {
	if m.Method() == mcp.TaskStatus || mcp.ModernOnly(m.Method()) {
		return
	}
	if w.q.Find && m.Method() == mcp.ToolsListChanged {
		return // the client has a different list, whose changes arrive on its stream
	}
	if !passesLogLevel(w.live, m) || w.to.Joined() && isListChange(m.Method()) && !w.awaitRelisting() {
		return
	}
	if !w.logs.hold(m) {
		w.logs.release(w.call.Notify)
		w.call.Notify(m)
	}
}

// Ask forwards an upstream's request. If the client does not respond in time, it cancels the call.
func (w *sessionCall) Ask(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	defer w.r.limitInput(m, w.watch.cancel).Stop()
	return w.forward(ctx, m)
}

// forward sends a request to the client, if the client supports it.
func (w *sessionCall) forward(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	if w.path.differ() {
		if err := checkInputRequest(m, w.canElicit()); err != nil {
			return nil, err
		}
		m = m.WithParams(withElicitationID(mcp.InputRequest{Method: m.Method(), Params: m.Params()}))
	}
	w.logs.release(w.call.Notify)
	return forwardToLegacyClient(w.q, m, w.live, func(m *mcp.Message) (*mcp.Message, error) { return w.call.Ask(ctx, m) })
}

// Progressed records the position in the upstream's stream, so that another node can resume the
// call if this node fails.
func (w *sessionCall) Progressed(eventID, upstreamSession string, request mcp.ID) {
	if w.streamsEvents() { // its client continues from a cursor
		return
	}
	w.call.Reached(session.ResumePoint{
		Alias:       w.to.Server(),
		Protocol:    string(w.path.upstream),
		Session:     upstreamSession,
		Request:     request,
		LastEventID: eventID,
		Call:        w.stored.get(w.to),
	})
}

// progress forwards a progress notification that the client sends while it handles an upstream's
// request.
func (w *sessionCall) progress(m *mcp.Message) {
	_ = w.r.notify(w.ctx, w.q, w.to.Within(m), w.live)
}
