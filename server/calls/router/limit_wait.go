package router

import (
	"cmp"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
)

// errWithdrawn ends a request whose client has already received an error from its transport.
var errWithdrawn = fault.New(fault.Unavailable, "the request was not executed: its connection was closed")

// awaitQuota waits for the rate limits of a request after dispatch.ErrMustWait, and authorizes the call again.
func (c *callLoop) awaitQuota(to *dispatch.Target) error {
	usage := capacity.UsageOf(c.ctx)
	usage.Enqueue()
	c.awaitsQuota.Store(true)
	err := c.r.dispatcher.AwaitQuota(c.ctx, c.r.draining, to, c.Await)
	if err == nil {
		err = c.reauthorize()
	}
	if err == nil && !usage.Dequeue() {
		err = to.Reject(errWithdrawn)
	}
	if err != nil {
		to.Refund()
	}
	c.awaitsQuota.Store(err != nil) // a failed wait must not become a task either
	return err
}

// awaitQuotaForTask waits like any other request of the session, before the call's task exists. Any node can end
// a task, and only this node knows that the call was not sent.
func (w *sessionCall) awaitQuotaForTask() error {
	if err := admit(w.request, w.to); err != nil {
		return err
	}
	defer w.unwatch()
	if err := w.awaitQuota(w.to); err != nil {
		return cmp.Or(w.watch.denial(), err)
	}
	return nil
}
