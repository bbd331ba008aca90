package router

import (
	"cmp"
	"context"
	"net/http"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// live returns the session that q names, and checks that it belongs to this endpoint. Any known
// protocol version is accepted in the header, because clients often send the wrong one and the
// session stores its own.
func (r *Router) live(ctx context.Context, q *exchange.Request) (*session.Live, error) {
	l, err := r.sessions.Get(ctx, q.Session, q.Caller.Principal)
	if err != nil {
		return nil, err
	}
	if l.Record.Endpoint != q.Alias {
		return nil, fault.New(fault.NotFound, "the session belongs to an endpoint other than %q: %w", q.Alias, mcp.ErrNoSession).
			WithHint("open a session here: send initialize without %s", mcp.HeaderSession)
	}
	if v := mcp.Version(q.Version); q.HasVersion && !v.Known() {
		return nil, fault.New(fault.Invalid, "the header %s is %q, which is not a known protocol version; this session uses %s", mcp.HeaderVersion, q.Version, l.Version()).
			WithDetail(callcause.Detail, callcause.UnknownVersion)
	}
	return l, nil
}

// inSession handles a message in a session.
func (r *Router) inSession(ctx context.Context, q *exchange.Request, e endpoint, m *exchange.Message, c *claim, s exchange.Stream) (exchange.Answer, error) {
	l, err := r.live(ctx, q)
	if err != nil {
		return exchange.Answer{}, err
	}
	if m.Kind() != mcp.KindRequest {
		return exchange.Answer{}, r.sessionMessage(ctx, q, e, m, l)
	}
	answer, err := r.sessionRequest(ctx, q, e, m, c, l, s)
	if err == nil && answer.Message != nil && m.Method() == mcp.ToolsCall {
		r.catchUp(ctx, q, e, l, s, answer.Message)
	}
	return answer, err
}

// sessionMessage handles a client message that gets no response. Responses, cancellations and
// progress go to their call, which may be on another node. Other notifications go to the upstream,
// except for notifications/initialized, which the gateway sent when it opened the upstream session.
func (r *Router) sessionMessage(ctx context.Context, q *exchange.Request, e endpoint, m *exchange.Message, l *session.Live) error {
	handled, err := r.sessions.Deliver(ctx, l, m.Message)
	if !handled && err == nil && m.Method() != mcp.Initialized {
		return e.notified(ctx, q, m, l)
	}
	return err
}

// notify sends a notification of a session to an upstream. A failure is only logged, because
// JSON-RPC has no response to a notification. notify returns an error only if to belongs to a client
// message and the configuration has been switched.
func (r *Router) notify(ctx context.Context, q *exchange.Request, to *dispatch.Target, l *session.Live) error {
	caller, _, err := r.sessionCaller(q, to.Server(), l)
	if err == nil {
		err = r.dispatcher.Notify(ctx, caller, to)
	}
	if switched(err) {
		return err
	}
	if err != nil {
		r.log.DebugContext(ctx, "a notification did not reach the upstream", "request_id", q.ID, "upstream", to.Server(), "method", to.Request().Method(), "error", err)
	}
	return nil
}

// sessionCaller returns the session's identity at an upstream and the protocol versions at both
// ends.
func (r *Router) sessionCaller(q *exchange.Request, alias string, l *session.Live) (upstream.Caller, eras, error) {
	attachment, err := l.Attachment(alias)
	if err != nil {
		return upstream.Caller{}, eras{}, err
	}
	path := eras{client: l.Version(), upstream: cmp.Or(l.Protocol(alias), r.listedVersion(alias)), bridged: !q.JSONOnly}
	level := l.Record.LogLevel
	if !r.offers(alias, "logging") {
		level = ""
	}
	caller := upstream.Caller{
		Principal:  l.Record.Principal,
		Session:    l.Record.ID,
		ClientInfo: l.Record.ClientInfo,
		Attachment: attachment,
		Version:    l.Version(),
		LogLevel:   level,
		Request:    q,
	}
	r.declare(&caller, l.Record.Capabilities, path, false)
	return caller, path, nil
}

// listedVersion returns an upstream's protocol version according to the catalog, or the latest
// legacy version if it is unknown. It is used before the upstream has been opened.
func (r *Router) listedVersion(alias string) mcp.Version {
	if s, ok := r.catalog.Now().All.Slice(alias); ok && mcp.Version(s.Protocol).Known() {
		return mcp.Version(s.Protocol)
	}
	return mcp.NewestLegacy
}

// legacyVersion returns the protocol version of a caller's session at a legacy upstream.
func (r *Router) legacyVersion(alias string, caller upstream.Caller) mcp.Version {
	if a := caller.Attachment; a != nil && a.Protocol != "" {
		return mcp.Version(a.Protocol)
	}
	return min(r.listedVersion(alias), mcp.NewestLegacy)
}

// offers reports whether an upstream has a capability according to the catalog. It returns true if
// the capabilities are not known yet.
func (r *Router) offers(alias string, capability ...string) bool {
	s, ok := r.catalog.Now().All.Slice(alias)
	if !ok || s.Capabilities == nil {
		return true
	}
	value := mcp.Field(s.Capabilities, capability...)
	return value != nil && string(value) != "false"
}

// sessionRequest handles a request in a session. In the legacy era, protocol errors have HTTP
// status 200.
func (r *Router) sessionRequest(ctx context.Context, q *exchange.Request, e endpoint, m *exchange.Message, c *claim, l *session.Live, s exchange.Stream) (exchange.Answer, error) {
	method := m.Method()
	if method == mcp.Ping {
		return exchange.Answer{Message: mcp.Answer(m.ID(), nil)}, nil
	}
	if mcp.ModernOnly(method) || isTask(method) && (!l.Record.Tasks || method == mcp.TasksList) {
		return inOK(reject(q, m, mcp.NoMethod(method))), nil
	}
	m.SessionCapabilities = &l.Record.Capabilities
	if err := r.listProcess(ctx, q, m, l, upstream.Caller{}); err != nil {
		return exchange.Answer{Message: mcp.Failed(m.ID(), mcp.FromFault(err, q.ID))}, nil
	}
	if isTask(method) {
		return r.legacyTaskRequest(ctx, q, e, m, l, s)
	}
	if method == mcp.ToolsList {
		c.tasks = taskListingOf(l)
	}
	if answer, ok := e.list(ctx, q, m, c, l.Version()); ok {
		return inOK(answer), m.Ticket.Check()
	}
	if method == mcp.SetLevel {
		level, _ := mcp.Text(mcp.Field(c.params, "level"))
		if mcp.Severity(level) == 0 {
			return inOK(reject(q, m, mcp.InvalidParams("params.level of %s must be a log level from debug to emergency", method))), nil
		}
		return e.setLevel(ctx, q, m, l, s, func(ctx context.Context) error { return r.sessions.SetLogLevel(ctx, l, level) })
	}
	to, err := targetOf(e, m)
	if err != nil {
		answer, err := noTarget(q, m, err)
		return inOK(answer), err
	}
	switch {
	case method == mcp.ToolsCall && l.Record.Tasks && object(mcp.Field(c.params, "task")) != nil:
		return r.startTask(ctx, q, m, to, l, s)
	case method == mcp.ResourcesSub:
		return r.subscribe(ctx, q, e, m, to, c, l, s)
	case method == mcp.ResourcesUnsub:
		return r.unsubscribe(ctx, q, m, to, c, l, s)
	default:
		return r.call(ctx, q, to, l, s, nil)
	}
}

// saveAndRespond handles a request that only updates the session. It calls note and returns an
// empty result or note's error.
func (r *Router) saveAndRespond(ctx context.Context, q *exchange.Request, m *exchange.Message, note func(context.Context) error) (exchange.Answer, error) {
	if err := note(ctx); switched(err) {
		return exchange.Answer{}, err
	} else if err != nil {
		return exchange.Answer{Message: mcp.Failed(m.ID(), mcp.FromFault(err, q.ID))}, nil
	}
	return exchange.Answer{Message: mcp.Answer(m.ID(), nil)}, nil
}

// inOK sets the status of a to 200, which the legacy era also uses for errors.
func inOK(a exchange.Answer) exchange.Answer {
	a.Status = http.StatusOK
	return a
}

// End ends a session at the client's request and closes its upstream sessions.
func (r *Router) End(ctx context.Context, q *exchange.Request) error {
	l, err := r.live(ctx, q)
	if err != nil {
		return err
	}
	return r.sessions.End(ctx, l, func(ctx context.Context) error { return r.LetGo(ctx, l) })
}

// LetGo closes the upstream sessions of l. It does not check whether l is still active.
func (r *Router) LetGo(ctx context.Context, l *session.Live) error {
	held, err := l.Attachments()
	if err != nil {
		return err
	}
	r.releaseSession(ctx, l.Record.Principal, l.Record.ID, held)
	return nil
}

// releaseSession closes the upstream sessions concurrently, so that a hung upstream does not delay
// the others.
func (r *Router) releaseSession(ctx context.Context, p record.Principal, recordID string, held []record.Attachment) {
	var all supervise.Crew
	for i := range held {
		all.Go(func() {
			r.dispatcher.Close(ctx, upstream.Caller{Principal: p, Session: recordID, Attachment: &held[i]}, held[i].Alias)
		})
	}
	all.Wait()
}

func errNoSuchStream() *fault.Error {
	return fault.New(fault.MethodNotAllowed, "only POST is served without a session").
		WithHint("open a session with initialize, or send requests of %s by POST", mcp.V20260728)
}
