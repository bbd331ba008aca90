package upstreams

import (
	"cmp"
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

const defaultLogLines = 100

// Upstreams reports the state of the nodes' upstream connections and processes. *upstream.Upstreams
// implements it. Processes, Log and Health can query any node, and the rest use only this node.
type Upstreams interface {
	Processes(ctx context.Context, node, alias string) ([]upstream.Process, error)
	Log(ctx context.Context, node, alias string, lines int) (upstream.Log, error)
	Health(ctx context.Context, node, alias string) ([]upstream.Health, error)
	Stats() []upstream.Stats
	// Files queries any node about the files of stdio servers.
	Files(ctx context.Context, node string, q homes.Query) (homes.Report, error)
	// LocateHome asks any node what a change would do to the home of a stdio server.
	LocateHome(ctx context.Context, node string, change homes.Change) (homes.Location, error)
	// MoveHome and RestoreHome transfer one home between any nodes.
	MoveHome(context.Context, homes.Transfer) (homes.Transferred, error)
	RestoreHome(context.Context, homes.Transfer) (homes.Transferred, error)
	// Try runs a connection test.
	Try(context.Context, upstream.Trial) (upstream.TrialResult, error)
	// CheckSecret rejects an upstream that cannot use the node secret that it names.
	CheckSecret(*record.Upstream) error
	// IgnoredAddresses returns how many addresses in DNS exceed an upstream's limit of replicas.
	IgnoredAddresses(alias string) int
}

// An owned is an upstream slot for which a node is the owner or the standby.
type owned struct {
	slot    string
	standby bool
}

// owners returns the sorted nodes that own processes of an upstream, and the slots of each node,
// with standby slots last.
func owners(view *fsm.View, alias string) (nodes []string, slots map[string][]owned, err error) {
	slots = make(map[string][]owned)
	for _, standby := range []bool{false, true} {
		name, parse := record.ChildClaim, record.ParseChildClaim
		if standby {
			name, parse = record.StandbyClaim, record.ParseStandbyClaim
		}
		for claim, err := range view.Claims(name(alias, "")) {
			if err != nil {
				return nil, nil, err
			}
			_, slot, _ := parse(claim.Name)
			if slot == record.ConnectionsSlot {
				continue
			}
			if slots[claim.Node] == nil {
				nodes = append(nodes, claim.Node)
			}
			slots[claim.Node] = append(slots[claim.Node], owned{slot, standby})
		}
	}
	slices.Sort(nodes)
	return nodes, slots, nil
}

// health returns each member's view of the health of an upstream's URLs or processes. It omits
// unreachable members, because their failure is reported elsewhere.
func (h *Handlers) health(ctx context.Context, view *fsm.View, u *record.Upstream) (list []adminapi.UpstreamHealth, err error) {
	unavailable := make(map[string]bool)
	nodes, err := operation.NodeNames(view)
	if err != nil {
		return nil, err
	}
	for _, told := range operation.QueryNodes(ctx, nodes, func(ctx context.Context, node string) ([]upstream.Health, error) {
		return h.Upstreams.Health(ctx, node, u.Alias)
	}) {
		list = append(list, healthOf(told.Node, told.Value)...)
		unavailable[told.Node] = told.Err != nil
	}
	if u.Transport != record.TransportStdio || u.Disabled {
		return list, nil
	}
	c, err := candidatesFor(view, u)
	return append(c.health(h.Node, unavailable), list...), err
}

func healthOf(node string, seen []upstream.Health) (list []adminapi.UpstreamHealth) {
	for _, h := range seen {
		list = append(list, adminapi.UpstreamHealth{
			Node: node, Target: h.Target, InUse: h.InUse, Failing: h.Failing, Failures: h.Failures,
			Since: adminapi.Time(h.Since), Heard: adminapi.Time(h.Heard), Reason: h.Reason,
			Starting: adminapi.Time(h.Starting), Said: h.Said, Replica: replicaOf(h.Replica),
		})
	}
	return list
}

func replicaOf(r *upstream.ReplicaHealth) *adminapi.Replica {
	if r == nil {
		return nil
	}
	return &adminapi.Replica{
		ID: r.ID, Draining: r.Draining, Differs: r.Differs, Held: r.Held, Sessions: r.Sessions,
		InFlight: r.InFlight, Calls: r.Calls, Errors: r.Errors, Latency: r.Latency.Microseconds(),
	}
}

// processes returns the processes of an upstream, as reported by their owners.
func (h *Handlers) processes(ctx context.Context, view *fsm.View, alias string) ([]adminapi.Process, error) {
	nodes, slots, err := owners(view, alias)
	if err != nil {
		return nil, err
	}
	var list []adminapi.Process
	for _, told := range operation.QueryNodes(ctx, nodes, func(ctx context.Context, node string) ([]upstream.Process, error) {
		return h.Upstreams.Processes(ctx, node, alias)
	}) {
		for _, slot := range slots[told.Node] {
			p := processOf(told, slot)
			if hasListed := record.SlotOwner(p.Slot) == record.OwnerOf(record.Catalog) && p.PID == 0 && p.Failures == 0 && p.Starting == 0; !hasListed {
				list = append(list, p)
			}
		}
	}
	return list, nil
}

func processOf(told operation.NodeResponse[[]upstream.Process], o owned) adminapi.Process {
	shown := adminapi.Process{Node: told.Node, Slot: o.slot, Standby: o.standby}
	if told.Err != nil {
		shown.Problem = told.Err.Error()
		return shown
	}
	i := slices.IndexFunc(told.Value, func(p upstream.Process) bool { return p.Slot == o.slot })
	if i < 0 {
		return shown // owned but not started yet
	}
	p := told.Value[i]
	shown.PID, shown.Ready, shown.Restarts, shown.Failures, shown.LastExit = p.PID, p.Ready, p.Restarts, p.Failures, p.LastExit
	shown.Since, shown.Resident = adminapi.Time(p.Since), p.Resident
	shown.Starting, shown.Said = adminapi.Time(p.Starting), p.Said
	shown.Network = networkOf(p.Network)
	return shown
}

func (h *Handlers) upstreamLog(ctx context.Context, c *operation.Call, r *adminapi.UpstreamLogRequest) (adminapi.UpstreamLog, adminapi.Info, error) {
	none := adminapi.UpstreamLog{}
	lines := int(min(r.Lines, upstream.MaxLogLines+1))
	switch {
	case lines == 0:
		lines = defaultLogLines
	case lines > upstream.MaxLogLines:
		return none, adminapi.Info{}, fault.InvalidValue("lines", "%d: must be at most %d", r.Lines, upstream.MaxLogLines)
	}
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Linearizable)
	if err != nil {
		return none, info, err
	}
	defer view.Close()
	u, err := view.Upstream(0, r.Alias)
	if err != nil {
		return none, info, err
	}
	if u.Transport == record.TransportClient {
		return none, info, fault.New(fault.Invalid, "upstream %q runs in its clients, which receive its log", u.Alias).
			WithHint("open the server's log in the client; for failed calls, run: mcpraft calls ls --on server/%s", u.Alias)
	}
	if u.Transport != record.TransportStdio {
		return none, info, fault.New(fault.Invalid, "upstream %q uses the %s transport: only stdio servers have logs", u.Alias, u.Transport).
			WithHint("to see its state, run: mcpraft upstreams show %s", u.Alias)
	}
	nodes, err := operation.NodeNames(view)
	if err != nil {
		return none, info, err
	}
	_, slots, err := owners(view, r.Alias)
	if err != nil {
		return none, info, err
	}
	// A process that failed to start may have left its log on a node that no longer owns a process.
	logs := operation.QueryNodes(ctx, nodes, func(ctx context.Context, node string) (upstream.Log, error) {
		return h.Upstreams.Log(ctx, node, r.Alias, lines)
	})
	logs = slices.DeleteFunc(logs, func(l operation.NodeResponse[upstream.Log]) bool { return l.Err != nil && slots[l.Node] == nil })
	return joinLogs(logs, lines), info, nil
}

// joinLogs merges the logs of all nodes and returns the latest lines, up to limit lines and
// MaxPageBytes.
func joinLogs(logs []operation.NodeResponse[upstream.Log], limit int) adminapi.UpstreamLog {
	joined := adminapi.UpstreamLog{Lines: []adminapi.LogLine{}}
	for _, l := range logs {
		if l.Err != nil {
			joined.Missing = append(joined.Missing, adminapi.MissingLog{Node: l.Node, Problem: l.Err.Error()})
			continue
		}
		joined.Earlier += l.Value.Earlier
		for _, line := range l.Value.Lines {
			joined.Lines = append(joined.Lines, adminapi.LogLine{Node: l.Node, Slot: line.Slot, At: adminapi.Time(line.At), Text: line.Text})
		}
	}
	slices.SortStableFunc(joined.Lines, func(a, b adminapi.LogLine) int { return cmp.Compare(a.At, b.At) })
	first, bytes := len(joined.Lines), 0
	for first > 0 && len(joined.Lines)-first < limit {
		bytes += 256 + len(joined.Lines[first-1].Text)
		if bytes > operation.MaxPageBytes {
			break
		}
		first--
	}
	joined.Lines, joined.Earlier = joined.Lines[first:], joined.Earlier+uint64(first)
	return joined
}

func (h *Handlers) pools(ctx context.Context, c *operation.Call, r *adminapi.PoolsRequest) (adminapi.Pools, adminapi.Info, error) {
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Any)
	if err != nil {
		return adminapi.Pools{}, info, err
	}
	defer view.Close()
	pools := h.PoolStates()
	pools.Items = operation.FilterVisible(c, record.PatternUpstream, pools.Items, func(p *adminapi.PoolState) string { return p.Alias })
	return pools, info, nil
}

// PoolStates returns the connection pools of this node.
func (h *Handlers) PoolStates() adminapi.Pools {
	pools := adminapi.Pools{Node: h.Node, Items: []adminapi.PoolState{}}
	for _, s := range h.Upstreams.Stats() {
		pools.Items = append(pools.Items, adminapi.PoolState{
			Alias: s.Alias, Transport: s.Transport, Size: s.Size, MaxOverflow: s.MaxOverflow,
			InUse: s.InUse, Waiting: s.Waiting, Refused: s.Refused, Connections: s.Connections, Processes: s.Processes,
			KeepAlive: adminapi.DurationOf(s.KeepAlive), Timeout: adminapi.DurationOf(s.Timeout),
		})
	}
	return pools
}
