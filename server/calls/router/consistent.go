package router

import (
	"cmp"
	"context"
	"errors"

	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/configgate"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
)

// consistently resolves the endpoint of m and calls handle, under one configuration. If the
// configuration is switched before m takes effect, handle must return configgate.ErrSwitched.
// consistently then restores m and starts again.
func (r *Router) consistently(ctx context.Context, q *exchange.Request, m *exchange.Message, s exchange.Stream, handle func(endpoint, exchange.Stream) (exchange.Answer, error)) (answer exchange.Answer, err error) {
	received := m.Message
	var opened *session.Call
	for attempt := 1; ; attempt++ {
		var e endpoint
		if e, m.Ticket, err = r.enter(ctx, q); err == nil && m.Ticket.LoadedAfter(m.Began) {
			err = r.host.Readmit(q)
		}
		if err != nil {
			answer = exchange.Answer{}
			break
		}
		if answer, err = handle(e, s); !switched(err) {
			break
		}
		usage := capacity.UsageOf(ctx)
		if o, ok := errors.AsType[*openedCall](err); ok {
			opened, s = o.call, o
			ctx = opened.Context() // a disconnect does not cancel the call
		}
		if attempt == configgate.MaxAttempts || !usage.Dequeue() {
			answer = exchange.Answer{}
			break
		}
		if m.Found {
			m.Message, m.Found = received, false
		}
		m.Server, m.What, m.Item, m.Role = "", "", "", ""
		m.Limit, m.Outcome, m.Repeated, m.Private = exchange.Limit{}, exchange.Outcome{}, false, false
	}
	if opened == nil {
		return answer, err
	}
	if err != nil {
		answer.Message = mcp.Failed(m.ID(), withRequestID(q, mcp.FromFault(err, q.ID)))
	}
	return opened.Finish(answer.Message), nil
}

// enter waits for a complete configuration and resolves the endpoint of q under it.
func (r *Router) enter(ctx context.Context, q *exchange.Request) (endpoint, configgate.Ticket, error) {
	for range configgate.MaxAttempts {
		ticket, err := r.gate.Enter(ctx)
		if err != nil {
			return nil, ticket, err
		}
		if e, err := r.endpoint(ctx, q); ticket.Check() == nil {
			return e, ticket, err
		}
	}
	return nil, configgate.Ticket{}, configgate.ErrSwitched
}

// targetOf is like e.target, but does not report a denial that may come from two configurations. The
// dispatcher checks an accepted message itself.
func targetOf(e endpoint, m *exchange.Message) (*dispatch.Target, error) {
	to, err := e.target(m)
	if err != nil {
		err = cmp.Or(m.Ticket.Check(), err)
	}
	return to, err
}

// switched reports whether a message must be handled again under a new configuration.
func switched(err error) bool { return errors.Is(err, configgate.ErrSwitched) }

// An openedCall is configgate.ErrSwitched for a request that is already open in its session, such as
// one that has waited for a login. It is also the stream of the next attempt, which continues in the
// same call. consistently finishes the call.
type openedCall struct {
	exchange.Stream
	call *session.Call
}

func (*openedCall) Error() string { return configgate.ErrSwitched.Error() }

func (*openedCall) Unwrap() error { return configgate.ErrSwitched }
