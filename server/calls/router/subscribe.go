package router

import (
	"cmp"
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
)

// maxInterests limits the subscriptions of a session across all upstreams.
const maxInterests = 1024

// subscribe records a session's subscription to the requested events, which default to updates. For
// updates without create events, the request is forwarded to a legacy upstream. In all other cases,
// the session's stream subscribes when it listens.
func (r *Router) subscribe(ctx context.Context, q *exchange.Request, e endpoint, m *exchange.Message, to *dispatch.Target, c *claim, l *session.Live, s exchange.Stream) (exchange.Answer, error) {
	events, said, bad := eventsOf(c.params)
	if !said {
		events = record.EventUpdate
	}
	if bad == nil {
		bad = e.checkEvents(l, to.Server(), events)
	}
	held := len(l.Subscriptions())
	switch {
	case bad != nil:
	case held >= maxInterests:
		bad = mcp.FromFault(fault.New(fault.Quota, "the session already has the maximum of %d subscriptions", maxInterests), q.ID)
	case !r.watching.set(l, held+1):
		bad = tooMany(q)
	}
	if bad != nil {
		return inOK(reject(q, m, bad)), nil
	}
	note := func(ctx context.Context) error { return r.sessions.Subscribe(ctx, l, to.Server(), to.Item(), events) }
	if events&(record.EventUpdate|record.EventCreate) == record.EventUpdate && !r.isModern(to.Server(), l) {
		return r.call(ctx, q, withoutEvents(to), l, s, note)
	}
	return r.saveAndRespond(ctx, q, m, func(ctx context.Context) error { return r.dispatcher.Local(ctx, to, note) })
}

// unsubscribe removes the given events from a subscription, or all events by default. The request
// is forwarded if the upstream received the subscription and updates are among the removed events.
func (r *Router) unsubscribe(ctx context.Context, q *exchange.Request, m *exchange.Message, to *dispatch.Target, c *claim, l *session.Live, s exchange.Stream) (exchange.Answer, error) {
	events, said, bad := eventsOf(c.params)
	if bad != nil {
		return inOK(reject(q, m, bad)), nil
	}
	if !said {
		events = record.AllEvents
	}
	if err := to.Hidden(); err != nil && !subscribed(l, to) {
		answer, err := noTarget(q, m, cmp.Or(m.Ticket.Check(), to.Reject(err)))
		return inOK(answer), err
	}
	r.watching.set(l, max(len(l.Subscriptions())-1, 0))
	note := func(ctx context.Context) error { return r.sessions.Unsubscribe(ctx, l, to.Server(), to.Item(), events) }
	if l.Told(to.Server(), to.Item()) && events&record.EventUpdate != 0 && !r.isModern(to.Server(), l) {
		return r.call(ctx, q, withoutEvents(to), l, s, note)
	}
	return r.saveAndRespond(ctx, q, m, func(ctx context.Context) error { return r.dispatcher.Local(ctx, to, note) })
}

// subscribed reports whether a session is subscribed to the resource of t.
func subscribed(l *session.Live, t *dispatch.Target) bool {
	a := l.Record.Attachment(t.Server())
	return a != nil && a.Subscribed(t.Item()) != 0
}

// withoutEvents returns t without the gateway's events extension.
func withoutEvents(t *dispatch.Target) *dispatch.Target {
	return t.Without("events").Without("_meta", metaEvents)
}

// isModern reports whether session l uses the modern era with an upstream.
func (r *Router) isModern(alias string, l *session.Live) bool {
	if v := l.Protocol(alias); v != "" {
		return v.Modern()
	}
	return r.listedVersion(alias).Modern()
}

// supportsUpdates reports whether an upstream supports resource subscriptions.
func (r *Router) supportsUpdates(alias string) bool { return r.offers(alias, "resources", "subscribe") }
