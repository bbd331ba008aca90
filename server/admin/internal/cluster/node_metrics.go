package cluster

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/nodestats"
)

// maxAhead is the tolerated clock skew of the since parameter, which can come from another node's
// sample.
const maxAhead = time.Minute

// nodeMetrics returns the metrics of all nodes. It requires no leader and tolerates nodes that do
// not respond.
func (h *Handlers) nodeMetrics(ctx context.Context, c *operation.Call, r *adminapi.NumbersRequest) (adminapi.Numbers, adminapi.Info, error) {
	now := time.Now()
	if r.Last > 0 {
		r.Since = adminapi.TimeOf(now.Add(-r.Last.Duration()))
	}
	if r.Since.Time().After(now.Add(maxAhead)) {
		return adminapi.Numbers{}, adminapi.Info{}, fault.New(fault.Invalid, "invalid since=%v: must not be in the future; the time is %v on %s", r.Since, adminapi.TimeOf(now), h.Node).
			WithHint("use a duration, such as since=10m, or omit since for the whole hour")
	}
	if w := r.Window.Duration(); w != 0 && (w < nodestats.Window || w > time.Hour) {
		return adminapi.Numbers{}, adminapi.Info{}, fault.New(fault.Invalid, "invalid window=%v: must be from 1m to 1h", r.Window)
	}
	if r.Server != "" {
		if err := operation.WithField("server", record.ValidAlias(r.Server)); err != nil {
			return adminapi.Numbers{}, adminapi.Info{}, err
		}
	}
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Any)
	if err != nil {
		return adminapi.Numbers{}, info, err
	}
	nodes, err := operation.NodeNames(view)
	view.Close()
	if err != nil {
		return adminapi.Numbers{}, info, err
	}
	if !slices.Contains(nodes, h.Node) {
		nodes = append(nodes, h.Node)
	}
	if r.Node != "" {
		if !slices.Contains(nodes, r.Node) {
			return adminapi.Numbers{}, info, fault.New(fault.NotFound, "node %q not found", r.Node).WithHint("available nodes: %s", strings.Join(nodes, ", "))
		}
		nodes = []string{r.Node}
	}
	step := max(r.Step.Duration(), nodestats.Interval)
	all := adminapi.Numbers{Step: adminapi.DurationOf(step)}
	var tools, servers, users, denials []adminapi.UseNumbers
	ctx, cancel := context.WithTimeout(ctx, operation.StatusTimeout)
	defer cancel()
	for _, told := range operation.QueryNodes(ctx, nodes, func(ctx context.Context, node string) (adminapi.NodeNumbers, error) {
		return h.Nodes.Numbers(ctx, node, r.Server, r.Since, step, r.Window.Duration())
	}) {
		n := told.Value
		n.Node = told.Node
		if n.Samples == nil {
			n.Samples = []adminapi.Sample{}
		}
		if told.Err != nil {
			n.Problem = fault.As(told.Err).Message
		}
		tools, servers, users = append(tools, n.Busy.Tools...), append(servers, n.Busy.Servers...), append(users, n.Busy.Users...)
		denials, n.Busy = append(denials, n.Busy.Denials...), adminapi.Busy{}
		all.Nodes = append(all.Nodes, n)
	}
	all.Cluster, all.Tools, all.Servers = nodestats.Cluster(all.Nodes, step), nodestats.Busiest(tools), nodestats.Busiest(servers)
	all.Denials = nodestats.Busiest(denials)
	if c.CheckAllowed(adminapi.OpSessions.String(), record.Pattern{What: record.PatternSession, Prefix: true}) == nil { // permission to read metrics must not reveal user names
		all.Users = nodestats.Busiest(users)
	}
	return all, info, nil
}
