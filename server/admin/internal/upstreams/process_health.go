package upstreams

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// processCandidates describes which members can run the processes of a stdio upstream.
type processCandidates struct {
	need  record.Requirement
	nodes []string
	unfit []record.Member
}

func candidatesFor(view *fsm.View, u *record.Upstream) (processCandidates, error) {
	c := processCandidates{need: u.Requirement()}
	for m, err := range view.Members() {
		switch {
		case err != nil:
			return c, err
		case c.need.MetBy(&m):
			c.nodes = append(c.nodes, m.Node)
		default:
			c.unfit = append(c.unfit, m)
		}
	}
	return c, nil
}

// health returns a failing entry, as seen by self, if no available member can run the upstream. No process
// reports that problem, and the catalog notices it only at its next listing.
func (c processCandidates) health(self string, unavailable map[string]bool) []adminapi.UpstreamHealth {
	if slices.ContainsFunc(c.nodes, func(node string) bool { return !unavailable[node] }) {
		return nil
	}
	reason := fmt.Sprintf("no node has the command %q; add it to upstreams.commands in the configuration of each node that should run it", c.need.Command)
	if err := c.need.SandboxError(c.unfit, len(c.nodes) > 0); err != nil {
		reason = err.Message + "; " + err.Hint
	} else if len(c.nodes) > 0 {
		reason = fmt.Sprintf("no available node has the command %q; start %s, or add the command to upstreams.commands on another node", c.need.Command, strings.Join(c.nodes, " or "))
	}
	return []adminapi.UpstreamHealth{{Node: self, Target: c.need.Command, Failing: true, Reason: reason}}
}

// addProcessHealth adds the starting and failing processes on other nodes to the stdio upstreams in list,
// and marks the upstreams that no node can run. It queries the nodes concurrently, for at most nodeTimeout.
func (h *Handlers) addProcessHealth(ctx context.Context, view *fsm.View, list []adminapi.Upstream) error {
	wanted := make(map[string][]int) // indexes into list, by node
	candidates := make(map[int]processCandidates)
	for i := range list {
		u := &list[i]
		if u.Transport != record.TransportStdio || u.Disabled {
			continue
		}
		nodes, _, err := owners(view, u.Alias)
		if err != nil {
			return err
		}
		stored, err := view.Upstream(0, u.Alias)
		if err != nil {
			return err
		}
		if candidates[i], err = candidatesFor(view, &stored); err != nil {
			return err
		}
		if able := candidates[i].nodes; !slices.Contains(able, h.Node) {
			nodes = append(nodes, able...) // to find out whether any is available
		}
		for _, node := range nodes {
			wanted[node] = append(wanted[node], i)
		}
	}
	delete(wanted, h.Node)
	unavailable := make(map[string]bool)
	for _, response := range operation.QueryNodes(ctx, slices.Sorted(maps.Keys(wanted)), func(ctx context.Context, node string) (map[int][]upstream.Health, error) {
		seen := make(map[int][]upstream.Health)
		for _, i := range slices.Compact(wanted[node]) {
			health, err := h.Upstreams.Health(ctx, node, list[i].Alias)
			if err != nil {
				return seen, err
			}
			seen[i] = slices.DeleteFunc(health, func(h upstream.Health) bool { return !h.Failing && h.Starting == 0 })
		}
		return seen, nil
	}) {
		unavailable[response.Node] = len(response.Value) == 0
		for i, health := range response.Value {
			list[i].Health = append(list[i].Health, healthOf(response.Node, health)...)
		}
	}
	for i, c := range candidates {
		list[i].Health = append(c.health(h.Node, unavailable), list[i].Health...)
	}
	return nil
}
