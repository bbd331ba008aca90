package router

import (
	"context"
	"errors"
	"net/http"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// modern handles one message of the stateless era.
func (r *Router) modern(ctx context.Context, q *exchange.Request, e endpoint, m *exchange.Message, c *claim, s exchange.Stream) (exchange.Answer, error) {
	switch m.Kind() {
	case mcp.KindRequest:
		if bad := checkModern(q, m.Message, c); bad != nil {
			return reject(q, m, bad), nil
		}
		return r.modernRequest(ctx, q, e, m, c, s)
	case mcp.KindNotification:
		// The protocol version defines no client notifications over HTTP, and no headers for them.
		if c.version != nil {
			if bad := checkVersion(q, c); bad != nil {
				return reject(q, m, bad), nil
			}
		}
		return exchange.Answer{}, nil
	default:
		return reject(q, m, mcp.InvalidRequest("unexpected response: a client of protocol version %s receives no requests", q.Version)), nil
	}
}

// checkModern validates a modern request before it is dispatched.
func checkModern(q *exchange.Request, m *mcp.Message, c *claim) *mcp.Error {
	if e := checkVersion(q, c); e != nil {
		return e
	}
	if capabilities := mcp.Field(c.meta, mcp.MetaClientCapabilities); len(capabilities) == 0 || capabilities[0] != '{' {
		return mcp.InvalidParams("%s in params._meta is missing or not an object", mcp.MetaClientCapabilities)
	}
	if level := mcp.Field(c.meta, mcp.MetaLogLevel); level != nil {
		if name, _ := mcp.Text(level); mcp.Severity(name) == 0 {
			return mcp.InvalidParams("%s in params._meta must be a log level from debug to emergency", mcp.MetaLogLevel)
		}
	}
	return checkNames(q, m, c)
}

func (r *Router) modernRequest(ctx context.Context, q *exchange.Request, e endpoint, m *exchange.Message, c *claim, s exchange.Stream) (exchange.Answer, error) {
	caller := modernCaller(q, c)
	if err := r.listProcess(ctx, q, m, nil, caller); err != nil {
		return exchange.Answer{Message: mcp.Failed(m.ID(), mcp.FromFault(err, q.ID))}, nil
	}
	switch method := m.Method(); {
	case method == mcp.Discover:
		return r.discover(ctx, q, e, m, caller)
	case method == mcp.SubscriptionsListen:
		return r.subscriptionsListen(ctx, q, e, m, c, caller, s)
	case mcp.LegacyOnly(method):
		return reject(q, m, mcp.NoMethod(method)), nil
	case isTask(method):
		return r.modernTaskRequest(ctx, q, e, m, c)
	}
	if answer, ok := e.list(ctx, q, m, c, mcp.V20260728); ok {
		return answer, m.Ticket.Check()
	}
	to, err := targetOf(e, m)
	if err != nil {
		return noTarget(q, m, err)
	}
	return r.relay(ctx, q, e, m, to, caller, s)
}

// modernCaller returns the upstream identity of a modern request's sender, derived from the request
// alone.
func modernCaller(q *exchange.Request, c *claim) upstream.Caller {
	level, _ := mcp.Text(mcp.Field(c.meta, mcp.MetaLogLevel))
	return upstream.Caller{
		Principal:    q.Caller.Principal,
		Capabilities: mcp.Field(c.meta, mcp.MetaClientCapabilities),
		ClientInfo:   mcp.Field(c.meta, mcp.MetaClientInfo),
		Modern:       true,
		LogLevel:     level,
		Request:      q,
	}
}

// relay sends a modern request to its upstream and returns the response. A client disconnect
// cancels ctx and thus the call.
func (r *Router) relay(ctx context.Context, q *exchange.Request, e endpoint, m *exchange.Message, to *dispatch.Target, caller upstream.Caller, s exchange.Stream) (exchange.Answer, error) {
	call := &modernCall{m: m, user: q.Caller.Principal, id: m.ID(), tool: m.Method() == mcp.ToolsCall, stream: s, level: mcp.Severity(caller.LogLevel), can: mcp.ParseClientCapabilities(caller.Capabilities)}
	call.callLoop = callLoop{r: r, q: q, to: withoutOwnReplies(to), caller: caller, client: call, ctx: ctx}
	defer call.unwatch()
	answer, err := call.relay()
	call.stopTimer()
	if _, ok := exchange.LoginOf(err); ok {
		return call.respondWithoutLogin(err), nil
	}
	if rejectedBeforeSend(err) && !m.Continued && !call.to.CanSend() && m.Method() == mcp.ToolsCall { // after HTTP 429; a load balancer would resend it
		return exchange.Answer{Message: mcp.Failed(m.ID(), mcp.FromFault(err, q.ID))}, nil
	}
	if err != nil {
		return r.notCalled(q, e, m, err)
	}
	return answer, nil
}

// modernResponse wraps an upstream's response with the HTTP status of its error code.
func modernResponse(m *mcp.Message) exchange.Answer {
	a := exchange.Answer{Message: m}
	if e := m.Err(); e != nil {
		a.Status = statusOf(e.Code)
	}
	return a
}

// notCalled converts the error of a failed call to a response. Errors with a useful HTTP status are
// returned to the transport. All others become a JSON-RPC error with status 200. An aggregate
// returns no errors to the transport, because the state of one upstream is not the state of the
// endpoint.
func (r *Router) notCalled(q *exchange.Request, e endpoint, m *exchange.Message, err error) (exchange.Answer, error) {
	if switched(err) {
		return exchange.Answer{}, err
	}
	if bad, ok := errors.AsType[*mcp.Error](err); ok {
		return reject(q, m, bad), nil
	}
	if errors.Is(err, mcp.ErrRateLimited) && fault.Of(err) == fault.Quota {
		return exchange.Answer{Message: mcp.Failed(m.ID(), mcp.FromFault(err, q.ID)), Status: http.StatusTooManyRequests}, nil
	}
	if !e.joined() && (rejectedBeforeSend(err) || fault.Of(err) == fault.NotFound) {
		return exchange.Answer{}, err
	}
	return exchange.Answer{Message: mcp.Failed(m.ID(), mcp.FromFault(err, q.ID))}, nil
}
