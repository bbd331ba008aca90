package workload

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/jepsen/history"
)

const (
	payAttempts = 8 // for each node and round; an unknown outcome lasts for the whole window
	retryPause  = 200 * time.Millisecond
)

// retries sends an identical call to all nodes at once, and retries every failure at a random node.
// Each round has new arguments.
func (c *Client) retries(ctx context.Context, in session) (reusable bool) {
	key := c.value()
	wait := c.atEachNode(func(c *Client, node string) {
		for range payAttempts {
			if ctx.Err() != nil || c.callGuarded(in, node, history.Pay, key, "") == history.OK {
				return
			}
			node = c.node()
			c.rest(ctx, retryPause)
		}
	})
	wait()
	return c.rng.IntN(100) > 0 // a new principal now and then stays below the storage limit
}
