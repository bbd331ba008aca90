package cluster

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// removeAndRevoke removes a node, if it is a member, and then revokes its certificates. In the other
// order, a rejected removal would leave a voter disconnected. A failed request can be repeated.
func (h *Handlers) removeAndRevoke(ctx context.Context, c *operation.Call, r *adminapi.RemoveMemberRequest) error {
	if h.Observer.Status().Node == r.Node { // it could not commit after its removal; clients try their next address
		return fault.New(fault.Unavailable, "node %s cannot revoke itself", r.Node).WithHint("send the request to another node, with --addr")
	}
	if err := h.Membership.RemoveAtOnce(ctx, r.Node); err != nil && fault.Of(err) != fault.NotFound {
		return err
	}
	_, _, err := c.Propose(ctx, r.WriteOptions, r, &fsm.RevokeNode{Node: r.Node, Cutoff: record.LogTimeAt(time.Now())})
	return err
}
