package catalog

import (
	"cmp"
	"context"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
)

// Current is like Now, but first waits for every change that this node had received before the
// call. A caller that has read the state at some index therefore gets a catalog that is at least as
// new. On error, Current still returns the result of Now.
func (c *Catalog) Current(ctx context.Context) (*Snapshot, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for until := c.changeCount; c.published < until; {
		attempt := c.attempt
		c.mu.Unlock()
		_ = wait.For(ctx, attempt)
		c.mu.Lock()
		if err := cmp.Or(ctx.Err(), c.failure); err != nil {
			return c.Now(), fault.New(fault.Unavailable, "the catalog on this node is out of date: %w", err).
				WithHint("use another node, or try again later")
		}
	}
	return c.Now(), nil
}

// hasRead records the result of a load and wakes the waiters. c.mu must be held.
func (c *Catalog) hasRead(err error) {
	c.failure = err
	close(c.attempt)
	c.attempt = make(chan struct{})
}
