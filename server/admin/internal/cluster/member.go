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

func (h *Handlers) members(ctx context.Context, c *operation.Call, r *adminapi.MembersRequest) (adminapi.Page[adminapi.Member], adminapi.Info, error) {
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Bounded)
	if err != nil {
		return adminapi.Page[adminapi.Member]{}, info, err
	}
	view.Close()
	members, err := h.Membership.Members(ctx)
	members = operation.FilterVisible(c, record.PatternMember, members, func(m *adminapi.Member) string { return m.Node })
	return adminapi.Page[adminapi.Member]{Items: members}, info, err
}

func (h *Handlers) addMember(ctx context.Context, c *operation.Call, r *adminapi.AddMemberRequest) (adminapi.MemberChange, adminapi.Info, error) {
	return changeMember(ctx, c, r.WriteOptions, r.Node, func(ctx context.Context, node string) error {
		if r.PeerAddr == "" {
			return fault.New(fault.Invalid, "peer_addr of node %s is missing", node).
				WithHint("send the host:port of its peer port")
		}
		return h.Membership.Invite(ctx, node, r.PeerAddr)
	})
}

func (h *Handlers) promoteMember(ctx context.Context, c *operation.Call, r *adminapi.PromoteMemberRequest) (adminapi.MemberChange, adminapi.Info, error) {
	return changeMember(ctx, c, r.WriteOptions, r.Node, h.Membership.Promote)
}

func (h *Handlers) demoteMember(ctx context.Context, c *operation.Call, r *adminapi.DemoteMemberRequest) (adminapi.MemberChange, adminapi.Info, error) {
	return changeMember(ctx, c, r.WriteOptions, r.Node, h.Membership.Demote)
}

func (h *Handlers) drainMember(ctx context.Context, c *operation.Call, r *adminapi.DrainMemberRequest) (adminapi.MemberChange, adminapi.Info, error) {
	return changeMember(ctx, c, r.WriteOptions, r.Node, func(ctx context.Context, node string) error {
		return h.Membership.DrainForRestart(ctx, node, r.Cancel)
	})
}

func changeMember(ctx context.Context, c *operation.Call, o adminapi.WriteOptions, node string, change func(ctx context.Context, node string) error) (adminapi.MemberChange, adminapi.Info, error) {
	err := operation.RejectOptions(o, true, true, operation.Idempotent)
	if err == nil {
		err = record.ValidNode(node)
	}
	if err == nil {
		err = change(ctx, node)
	}
	if err != nil {
		return adminapi.MemberChange{}, adminapi.Info{}, err
	}
	info, err := localInfo(ctx, c)
	return adminapi.MemberChange{Node: node}, info, err
}

func (h *Handlers) leader(ctx context.Context, c *operation.Call, r *adminapi.LeaderRequest) (adminapi.Leader, adminapi.Info, error) {
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Any)
	if err != nil {
		return adminapi.Leader{}, info, err
	}
	defer view.Close()
	leader, err := leaderIn(view, h.Observer.Status())
	return leader, info, err
}

func leaderIn(view *fsm.View, status adminapi.Status) (adminapi.Leader, error) {
	leader := adminapi.Leader{Node: status.Leader, Term: status.Term}
	if leader.Node == "" {
		return leader, nil
	}
	said, err := view.Member(leader.Node)
	if fault.Of(err) == fault.NotFound {
		return leader, nil
	}
	leader.AdminAddr = said.AdminAddr
	return leader, err
}

func (h *Handlers) transferLeader(ctx context.Context, c *operation.Call, r *adminapi.TransferLeaderRequest) (adminapi.Leader, adminapi.Info, error) {
	err := operation.RejectOptions(r.WriteOptions, true, true, operation.Idempotent)
	if err == nil && r.To != "" {
		err = record.ValidNode(r.To)
	}
	if err == nil {
		err = h.Membership.TransferLeadership(ctx, r.To)
	}
	if err != nil {
		return adminapi.Leader{}, adminapi.Info{}, err
	}
	view, info, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable) // ensures that the new leader is known
	if err != nil {
		return adminapi.Leader{}, info, err
	}
	defer view.Close()
	leader, err := leaderIn(view, h.Observer.Status())
	return leader, info, err
}

func (h *Handlers) initCluster(ctx context.Context, c *operation.Call, r *adminapi.InitClusterRequest) (adminapi.Cluster, adminapi.Info, error) {
	err := operation.RejectOptions(r.WriteOptions, true, true, "a cluster can be formed only once")
	if err == nil {
		err = h.Membership.InitCluster(ctx)
	}
	if err != nil {
		return adminapi.Cluster{}, adminapi.Info{}, err
	}
	status := h.Observer.Status()
	info, err := localInfo(ctx, c)
	return adminapi.Cluster{Node: status.Node, ID: status.ClusterID, Name: status.ClusterName}, info, err
}

// localInfo returns this node's applied index and timeline, for responses that have no log entry to
// refer to.
func localInfo(ctx context.Context, c *operation.Call) (adminapi.Info, error) {
	view, info, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Any)
	if err != nil {
		return info, err
	}
	view.Close()
	return adminapi.Info{Index: info.Index, Timeline: info.Timeline}, nil
}

// Membership reads and changes the members of the cluster. Its methods work on any node. Changes
// are idempotent and return once committed.
type Membership interface {
	// Members lists the nodes, each with its self-reported status.
	Members(ctx context.Context) ([]adminapi.Member, error)
	// Known lists the nodes from local state, without querying their status.
	Known() ([]adminapi.Member, error)
	// Invite adds node, which listens at addr, as a non-voter. The node is promoted once it has
	// caught up.
	Invite(ctx context.Context, node, addr string) error
	Promote(ctx context.Context, node string) error
	Demote(ctx context.Context, node string) error
	// CanRemove returns an error if the removal of node would leave the cluster without a quorum.
	CanRemove(ctx context.Context, node string) error
	// Remove drains node, calls vacate, and removes the node unless vacate fails. It does neither of the first two
	// if the node does not respond. limit is the time for a drain and the removal.
	Remove(ctx context.Context, node string, limit time.Duration, vacate func(context.Context) error) error
	// RemoveAtOnce removes node without a drain, which a compromised node could prolong.
	RemoveAtOnce(ctx context.Context, node string) error
	// DrainForRestart returns when load balancers have had time to avoid node. cancel ends the drain.
	DrainForRestart(ctx context.Context, node string, cancel bool) error
	// TransferLeadership transfers leadership to the named voter, or to the most up-to-date voter
	// if to is empty. It returns once that voter is the leader.
	TransferLeadership(ctx context.Context, to string) error
	// InitCluster bootstraps a single-node cluster on this node, which must not belong to a
	// cluster. It returns once the node is the leader. Unlike the other changes, it fails if
	// repeated.
	InitCluster(ctx context.Context) error
}
