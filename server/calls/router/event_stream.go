package router

import (
	"context"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// An events/stream request runs in the call loop, so it is checked and revoked like any call. Unlike a call, it
// has no outcome to wait for or to recover: the client opens another stream with its last cursor.

func (c *callLoop) streamsEvents() bool {
	m := c.to.Message()
	return m != nil && m.Method() == mcp.EventsStream
}

// endWithRequest ends the stream with the client's request, also in a session, and when this node drains. The
// transport ends that request at a disconnect, the expiry of its token and a change to its permissions.
func (c *callLoop) endWithRequest() {
	_, request := c.client.hold()
	w := c.watch
	stop := context.AfterFunc(request, func() { w.cancel(context.Cause(request)) })
	stopDrain := context.AfterFunc(c.r.draining, func() { w.cancel(nil) })
	context.AfterFunc(w.ctx, func() { _, _ = stop(), stopDrain() })
}

// endOfEvents returns the response to an event stream that this node or the client has ended, or nil.
func (c *callLoop) endOfEvents() *mcp.Message {
	if c.watch == nil || c.watch.ctx.Err() == nil || !c.to.Started() || !c.streamsEvents() {
		return nil
	}
	m := c.to.Message()
	if c.denial == nil {
		m.Outcome = exchange.Outcome{}
		return mcp.Answer(m.ID(), mcp.WithField(nil, []byte(m.ID()), "_meta", mcp.MetaSubscriptionID))
	}
	m.Outcome = exchange.OutcomeOf(nil, c.denial)
	m.Outcome.Result = exchange.Lost
	return mcp.Failed(m.ID(), withRequestID(c.q, &mcp.Error{Code: mcp.CodeEventsForbidden, Message: "the event stream has ended: " + c.denial.Error()}))
}

// isEventsError reports whether code is an error that the events extension defines for a request with the given
// method.
func isEventsError(method string, code int) bool {
	return (method == mcp.EventsList || mcp.NamesEvent(method)) && code >= mcp.CodeEventsCallback && code <= mcp.CodeEventsNotFound
}
