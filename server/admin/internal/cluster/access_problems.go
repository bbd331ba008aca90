package cluster

import (
	"cmp"
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/observability/problems"
)

// addAccessProblems adds the API tokens and the grants through which callers lose their access. It omits those that
// the caller is not allowed to see.
func (h *Handlers) addAccessProblems(ctx context.Context, c *operation.Call, status *adminapi.ClusterStatus) error {
	view, _, err := c.Replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	var grants []record.Grant
	for g, err := range view.Grants(0) {
		if err != nil {
			return err
		}
		if c.CanSeeRule(operation.RoleNamed(g.Role)) {
			grants = append(grants, g)
		}
	}
	policy := c.Access.Now()
	tokens, err := problems.OfTokens(view, c.Now(), c.CanSeeToken, func(holder *exchange.Caller) bool { return policy.StoredBlock(holder) != nil })
	groups, unread := h.groups.Problems(view, c.Now(), h.Upstreams.Tools.Names.Binder, grants)
	claims, unscanned := h.groups.AbsentClaims(view, h.Upstreams.Tools.Names.Binder)
	status.Attention = append(status.Attention, slices.Concat(groups, claims, tokens)...)
	return cmp.Or(err, unread, unscanned)
}
