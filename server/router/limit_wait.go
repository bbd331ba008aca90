package router

import (
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/door"
	"github.com/mcpraft/mcpraft/server/internal/base/capacity"
)

// errWithdrawn ends a request whose client has already received an error from its transport.
var errWithdrawn = fault.New(fault.Unavailable, "the request was not executed: its connection was closed")

// awaitQuota waits for the rate limits of a request after door.ErrMustWait, and authorizes the call again.
func (c *callLoop) awaitQuota(to *door.Target) error {
	usage := capacity.UsageOf(c.ctx)
	usage.Enqueue()
	err := c.r.door.AwaitQuota(c.ctx, c.r.draining, to)
	if err == nil {
		err = c.reauthorize()
	}
	if err == nil && !usage.Dequeue() {
		err = to.Reject(errWithdrawn)
	}
	if err != nil {
		to.Refund()
	}
	return err
}
