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
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	if version := view.Meta().ClusterVersion; version < fsm.RevokedNodesSince {
		err = view.ExplainHold(fault.New(fault.Unsupported, "cannot revoke certificates: the cluster is at version %d, and needs version %d", version, fsm.RevokedNodesSince).
			WithHint("remove the node without revoking it, upgrade the other nodes, and then revoke it"))
	}
	view.Close()
	switch {
	case err != nil:
		return err
	case h.Observer.Status().Node == r.Node: // it could not commit after its removal; clients try their next address
		return fault.New(fault.Unavailable, "node %s cannot revoke itself", r.Node).WithHint("send the request to another node, with --addr")
	}
	remove := h.Membership.Remove
	if m, ok := h.Membership.(interface {
		RemoveAtOnce(context.Context, string) error
	}); ok {
		remove = m.RemoveAtOnce
	}
	if err := remove(ctx, r.Node); err != nil && fault.Of(err) != fault.NotFound {
		return err
	}
	_, _, err = c.Propose(ctx, r.WriteOptions, r, &fsm.RevokeNode{Node: r.Node, Cutoff: record.LogTimeAt(time.Now())})
	return err
}
