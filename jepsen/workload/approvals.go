package workload

import (
	"context"
	"encoding/json"
	"time"

	"github.com/mcpraft/mcpraft/jepsen/history"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	refundCalls     = 3  // for each node and round
	roundsPerCaller = 24 // a round can leave one approval open, and a principal can have 32
	recentApprovals = 32 // the approver reads these again, to find any that a fault has lost
	approverPause   = 150 * time.Millisecond
)

// approvals sends identical calls to all nodes at once and repeats them, while the client's first
// principal decides their approvals. Each round has new arguments.
func (c *Client) approvals() func(context.Context) {
	var recent []string
	rounds, after := 0, ""
	return c.asCaller(func(ctx context.Context, in session) bool {
		key := c.value()
		wait := c.atEachNode(func(c *Client, node string) {
			for i := 0; i < refundCalls && ctx.Err() == nil; i++ {
				c.callGuarded(in, node, history.Refund, key, "")
			}
		})
		calling, done := context.WithCancel(context.Background())
		go func() { wait(); done() }()
		for calling.Err() == nil {
			c.rest(calling, time.Duration(c.rng.Int64N(int64(approverPause))))
			for _, a := range c.pending(after) {
				if after = a.ID; a.User.Subject == c.subject {
					c.decide(a.ID)
					recent = append(recent[max(0, len(recent)+1-recentApprovals):], a.ID)
				}
			}
		}
		if len(recent) > 0 {
			c.showApproval(recent[c.rng.IntN(len(recent))])
		}
		rounds++
		return rounds%roundsPerCaller != 0
	})
}

// pending returns the pending approvals that follow the given ID, or nothing if the request fails.
func (c *Client) pending(after string) []adminapi.Approval {
	ctx, cancel := c.patience()
	defer cancel()
	page, _, _ := c.admin[c.node()].Approvals(ctx, &adminapi.ApprovalsRequest{State: "pending", After: after})
	return page.Items
}

// showApproval reads an approval, and returns the key in its arguments, or "" if the request fails.
func (c *Client) showApproval(id string) (key string) {
	o := c.begin(c.node(), history.ShowApproval, "")
	ctx, cancel := c.patience()
	defer cancel()
	a, _, err := c.admin[o.Node].Approval(ctx, &adminapi.ApprovalRequest{ID: id, Consistency: adminapi.Linearizable})
	var shown arguments
	_ = json.Unmarshal([]byte(a.Arguments), &shown) // a failed request has no arguments
	o.Approval, o.Key = id, shown.Key
	for _, d := range a.Decisions {
		if o.Result = history.Deny; d.Allow {
			o.Result = history.Allow
		}
	}
	c.finish(&o, err)
	return o.Key
}

// decide allows or denies an approval, or leaves it undecided.
func (c *Client) decide(id string) {
	key, choice := c.showApproval(id), c.rng.IntN(8)
	if key == "" || choice == 0 {
		return
	}
	o := c.begin(c.node(), history.Allow, key)
	if o.Approval = id; choice == 1 {
		o.Do = history.Deny
	}
	ctx, cancel := c.patience()
	defer cancel()
	_, _, err := c.admin[o.Node].DecideApproval(ctx, &adminapi.DecideApprovalRequest{ID: id, Decision: o.Do})
	c.finish(&o, err)
}
