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
	traffic := make([][]adminapi.UseNumbers, len(nodes))
	var crew supervise.Crew
	for i, node := range nodes {
		crew.Go(func() {
			if n, err := h.Numbers.Numbers(ctx, node, adminapi.TimeOf(time.Now()), 0); err == nil {
				traffic[i] = n.Busy.Servers
			}
		})
	}
	crew.Wait()
	counts := make(map[string]uint64)
	for _, server := range pulse.Busiest(slices.Concat(traffic...)) {
		if server.HasErrors {
			counts[server.Name] = server.UpstreamErrors()
		}
	}
	return counts
}
