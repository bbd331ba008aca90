package cluster

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/problems"
	"github.com/mcpraft/mcpraft/server/upstreams/toolrules"
)

// addUnmatchedRules adds the rules that have lost a tool of an upstream in status. It omits the rules that the
// caller is not allowed to see.
func (h *Handlers) addUnmatchedRules(ctx context.Context, c *operation.Call, status *adminapi.ClusterStatus) error {
	snapshot, _ := h.Upstreams.Tools.Names.Catalog.Current(ctx) // a stale catalog is sufficient
	changed := slices.DeleteFunc(slices.Clone(status.Upstreams), func(alias string) bool {
		listing, ok := snapshot.All.Slice(alias)
		return !ok || len(listing.Removed) == 0
	})
	if len(changed) == 0 {
		return nil
	}
	view, _, err := c.Replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	rules, err := toolrules.All(view)
	rules = slices.DeleteFunc(rules, func(r toolrules.Rule) bool { return !canSeeRule(c, &r) })
	for _, alias := range changed {
		listing, _ := snapshot.All.Slice(alias)
		status.Attention = append(status.Attention, problems.OfRules(rules, listing)...)
	}
	return err
}

func canSeeRule(c *operation.Call, r *toolrules.Rule) bool {
	switch r.Source {
	case toolrules.Guardrail:
		return c.AllowedAny(record.Pattern{What: record.PatternKind(record.GuardrailKind.Name), Name: r.Name}, adminapi.OpsOf(record.GuardrailKind).List)
	case toolrules.Limit:
		return c.AllowedAny(record.Pattern{What: record.PatternLimit, Name: r.Name}, adminapi.OpLimits)
	case toolrules.Virtual:
		return c.AllowedAny(record.Pattern{What: record.PatternVirtual, Name: r.Name}, adminapi.OpVirtuals)
	case toolrules.Hiding, toolrules.Override:
		return c.Inspects(r.Pattern)
	}
	return c.CanSeeRule(operation.RoleNamed(r.Name))
}
