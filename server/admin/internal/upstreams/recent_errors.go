package upstreams

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/pulse"
)

// trafficWait limits how long a node that hangs can delay a list of upstreams.
const trafficWait = 300 * time.Millisecond

// recentErrors returns Upstream.RecentErrors by alias, from the nodes that respond.
func (h *Handlers) recentErrors(ctx context.Context, view *fsm.View) map[string]uint64 {
	var nodes []string
	for m, err := range view.Members() {
		if err == nil {
			nodes = append(nodes, m.Node)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, trafficWait)
	defer cancel()
	traffic := supervise.Map(nodes, func(node string) []adminapi.UseNumbers {
		n, err := h.Numbers.Numbers(ctx, node, adminapi.TimeOf(time.Now()), 0)
		if err != nil {
			return nil
		}
		return n.Busy.Servers
	})
	counts := make(map[string]uint64)
	for _, server := range pulse.Busiest(slices.Concat(traffic...)) {
		if server.HasErrors {
			counts[server.Name] = server.UpstreamErrors()
		}
	}
	return counts
}
