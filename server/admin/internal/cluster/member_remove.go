package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/upstreams"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	// removalTimeout is the default and the maximum of DecommissionSpec.Timeout.
	removalTimeout = 30 * time.Second

	// maxMoveRounds limits the moves before a drain. Users can create homes on the node during each round.
	maxMoveRounds = 3
)

// removeMember moves no homes, because its request has a timeout.
func (h *Handlers) removeMember(ctx context.Context, c *operation.Call, r *adminapi.RemoveMemberRequest) (adminapi.MemberChange, adminapi.Info, error) {
	change, info, err := changeMember(ctx, c, r.WriteOptions, r.Node, func(ctx context.Context, node string) error {
		if r.Revoke {
			return h.removeAndRevoke(ctx, c, node)
		}
		return h.removeIfVacant(ctx, c, node)
	})
	if err != nil {
		return change, info, err
	}
	change.Remaining, err = upstreams.RemainingFiles(ctx, c, r.Node, r.Revoke)
	return change, info, err
}

func (h *Handlers) removeIfVacant(ctx context.Context, c *operation.Call, node string) error {
	evacuation := h.Upstreams.NewEvacuation(c, node)
	check := func(ctx context.Context) error {
		count, err := evacuation.Check(ctx)
		if err != nil || count == 0 {
			return err
		}
		return fault.New(fault.Conflict, "cannot remove node %s: it has files of stdio servers", node).
			WithHint("to move them first, run mcpraft cluster remove %s, or send POST /v1/cluster/members/%[1]s/decommission", node)
	}
	if err := check(ctx); err != nil {
		return err
	}
	return h.Membership.Remove(ctx, node, removalTimeout, check)
}

// removeAndRevoke removes a node, if it is a member, and then revokes its certificates. In the other
// order, a rejected removal would leave a voter disconnected. A failed request can be repeated.
func (h *Handlers) removeAndRevoke(ctx context.Context, c *operation.Call, node string) error {
	if err := h.checkCanRevoke(node); err != nil {
		return err
	}
	if err := h.Membership.RemoveAtOnce(ctx, node); err != nil && fault.Of(err) != fault.NotFound {
		return err
	}
	return revoke(ctx, c, node)
}

// checkCanRevoke rejects this node, which could not commit after its removal. Clients then try their next address.
func (h *Handlers) checkCanRevoke(node string) error {
	if h.Observer.Status().Node == node {
		return fault.New(fault.Unavailable, "node %s cannot revoke itself", node).WithHint("send the request to another node, with --addr")
	}
	return nil
}

func revoke(ctx context.Context, c *operation.Call, node string) error {
	_, info, err := c.Propose(ctx, adminapi.WriteOptions{}, nil, &fsm.RevokeNode{Node: node, Cutoff: record.LogTimeAt(time.Now())})
	if err != nil {
		return err
	}
	c.AwaitIndex(ctx, info.Index) // the list of remaining files must be complete
	return nil
}

type decommissionRequest struct {
	Node                      string `path:"node"`
	adminapi.DecommissionSpec `body:"json"`
}

func (r *decommissionRequest) About() adminapi.Resource {
	return (&adminapi.RemoveMemberRequest{Node: r.Node}).About()
}

func (h *Handlers) decommissionMember(ctx context.Context, c *operation.Call, r *decommissionRequest) (adminapi.Decommission, adminapi.Info, error) {
	if !r.DryRun {
		c.Action = adminapi.OpRemoveMember.String()
	}
	result, err := h.decommission(ctx, c.As(adminapi.OpRemoveMember), r)
	return result, adminapi.Info{}, err
}

func (h *Handlers) decommission(ctx context.Context, c *operation.Call, r *decommissionRequest) (result adminapi.Decommission, err error) {
	isMember, err := h.checkRemoval(ctx, r)
	if err != nil {
		return result, err
	}
	result.Node = r.Node
	evacuation := h.Upstreams.NewEvacuation(c, r.Node)
	if r.DryRun {
		count, err := evacuation.Check(ctx)
		result.DryRun = true
		result.Homes = uint64(count)
		return result, err
	}
	if isMember {
		if err := h.vacateAndRemove(ctx, c, evacuation, r); err != nil {
			return result, err
		}
	}

	// The node is removed, so a client that disconnects must not leave its certificates valid.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removalTimeout)
	defer cancel()
	if r.Retire {
		if err := revoke(ctx, c, r.Node); err != nil {
			return result, fault.New(fault.Of(err), "removed node %s, but cannot revoke its certificates: %s", r.Node, fault.As(err).Message).
				WithHint("run: mcpraft cluster remove %s --retire --yes", r.Node)
		}
		result.Revoked = true
	}
	moves := evacuation.Result()
	result.Homes = moves.Count
	result.Bytes = moves.Bytes
	result.Notes = moves.Notes
	result.Remaining, err = upstreams.RemainingFiles(ctx, c, r.Node, false)
	return result, err
}

// checkRemoval returns an error if the cluster would reject the removal, regardless of any files.
func (h *Handlers) checkRemoval(ctx context.Context, r *decommissionRequest) (isMember bool, err error) {
	if err := record.ValidNode(r.Node); err != nil {
		return false, err
	}
	if r.Timeout < 0 {
		return false, fault.InvalidValue("timeout", "%v: must not be negative", r.Timeout)
	}
	if r.Retire {
		if err := h.checkCanRevoke(r.Node); err != nil {
			return false, err
		}
	}
	members, err := h.Membership.Known()
	if err != nil {
		return false, err
	}
	isMember = slices.ContainsFunc(members, func(m adminapi.Member) bool { return m.Node == r.Node })
	if !isMember && !r.Retire {
		return false, fault.New(fault.NotFound, "node %s is not a member", r.Node).WithHint("to list the members, run: mcpraft cluster members")
	}
	ctx, cancel := context.WithTimeout(ctx, operation.Timeout)
	defer cancel()
	return isMember, h.Membership.CanRemove(ctx, r.Node)
}

// vacateAndRemove moves the homes while the node still serves, so that only the moving users wait. After the drain, it
// moves the homes that processes have written meanwhile, or as they stopped.
func (h *Handlers) vacateAndRemove(ctx context.Context, c *operation.Call, evacuation *upstreams.Evacuation, r *decommissionRequest) error {
	for range maxMoveRounds {
		count, err := evacuation.Move(ctx)
		if err != nil {
			return err
		}
		if count == 0 {
			break
		}
	}
	limit := removalTimeout
	if r.Timeout > 0 {
		limit = min(limit, r.Timeout.Duration())
	}
	c.ReportStep("draining %s", r.Node)
	return h.Membership.Remove(ctx, r.Node, limit-limit/5, func(ctx context.Context) error {
		defer c.ReportStep("removing %s", r.Node)
		_, err := evacuation.Move(ctx)
		return err
	})
}
