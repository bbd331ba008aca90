package workload

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/jepsen/history"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const taintPause = 200 * time.Millisecond // between rounds

// taints runs one round: a permitted call, a call that taints the caller, and then a forbidden call
// at every node. It reports whether the next round can use the same principal. That is unsafe if a
// forbidden call or the removal of the taint could still take effect during that round.
func (c *Client) taints(ctx context.Context, in session) (reusable bool) {
	defer c.rest(ctx, taintPause)
	round := c.value()
	c.callGuarded(in, c.node(), history.Send, round, round)
	var inFlight atomic.Bool
	if c.callGuarded(in, c.node(), history.Fetch, round, round) == history.OK {
		wait := c.atEachNode(func(c *Client, node string) {
			if c.callGuarded(in, node, history.Send, round+"-"+node, round) == history.Unknown {
				inFlight.Store(true)
			}
		})
		wait()
	}
	return !inFlight.Load() && c.untaint(ctx)
}

// untaint removes the caller's taints, and reports whether the removal was acknowledged. It retries
// only requests that had no effect.
func (c *Client) untaint(ctx context.Context) bool {
	for ctx.Err() == nil {
		o := c.begin(c.node(), history.Untaint, c.subject)
		limited, cancel := c.patience()
		_, _, err := c.admin[o.Node].RemoveTaints(limited, &adminapi.RemoveTaintsRequest{User: "token/" + c.subject})
		cancel()
		if c.finish(&o, err); o.End != history.Refused {
			return err == nil
		}
		c.rest(ctx, c.Pause)
	}
	return false
}
