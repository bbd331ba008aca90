package upstreams

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
)

// busyTimeout limits the wait of one home for the transfers of other requests.
const busyTimeout = 10 * time.Minute

// A transferFunc moves or restores one home.
type transferFunc func(context.Context, homes.Transfer) (homes.Transferred, error)

func (j *filesJob) sharedNode(alias string) string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.sharedNodes[alias]
}

// targets returns the members that could serve the home of f. If only is not "", it considers only that node.
func (j *filesJob) targets(f *record.Files, only string) ([]string, error) {
	u := j.upstreams[f.ID.Alias]
	need := u.Requirement()
	if u.Disabled {
		need.Installation = "" // the nodes install the package when it is enabled
	}
	var nodes, unable []string
	for _, m := range j.members {
		report := j.reports[m.Node]
		available := report != nil && !report.Leaving && m.Node != j.vacating
		selected := only == "" || only == m.Node
		switch {
		case !available || !selected:
		case need.MetBy(&m):
			nodes = append(nodes, m.Node)
		default:
			unable = append(unable, m.Node)
		}
	}
	if len(nodes) == 0 && u.Disabled { // its command can be gone permanently
		nodes = unable
		j.note("no selected node has the command of the disabled upstream %s; add it there before you enable the upstream", f.ID.Alias)
	}

	// On another node, the user would see an empty or outdated copy of the shared paths.
	if !f.ID.Shared() && j.sharedNode(f.ID.Alias) == f.Node {
		if slices.Contains(nodes, f.Node) {
			return []string{f.Node}, nil
		}
		return nil, fault.New(fault.Precondition, "cannot separate home %s of upstream %s from the paths that all users share on node %s", f.ID.Owner(), f.ID.Alias, f.Node).
			WithHint("first put those paths on another node, and run: mcpraft upstreams files %s --id shared --to NODE", f.ID.Alias)
	}
	if len(nodes) > 0 {
		return nodes, nil
	}
	problem := "no other available node can run its command"
	if only != "" {
		problem = "node " + only + " is draining, or cannot run its command"
	}
	return nil, fault.New(fault.Precondition, "cannot place the homes of upstream %s: %s", f.ID.Alias, problem).
		WithHint("a new node must first have the command, and install its package; to see why, run: mcpraft doctor")
}

// withSameDir returns those of nodes on which the home of f would have the same path, or else all. A server can have
// stored that path.
func (j *filesJob) withSameDir(f *record.Files, nodes []string) []string {
	source := j.reports[f.Node]
	if source == nil {
		return nodes
	}
	same := slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return j.reports[node].Dir != source.Dir })
	if len(same) == 0 {
		return nodes
	}
	return same
}

// reserve chooses among nodes the one with the shared files of the upstream of f, or else the one with the fewest
// homes. It counts one more home there.
func (j *filesJob) reserve(f *record.Files, nodes []string) string {
	j.mu.Lock()
	defer j.mu.Unlock()
	node := j.sharedNodes[f.ID.Alias]
	if !slices.Contains(nodes, node) {
		node = slices.MinFunc(j.withSameDir(f, nodes), func(a, b string) int { return cmp.Compare(j.homeCounts[a], j.homeCounts[b]) })
	}
	j.homeCounts[node]++
	return node
}

// release undoes reserve.
func (j *filesJob) release(node string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.homeCounts[node]--
}

// transfer sends the home of f to the first target that accepts it. If only is not "", it tries only that node.
func (j *filesJob) transfer(ctx context.Context, f *record.Files, only string, run transferFunc) error {
	nodes, err := j.targets(f, only)
	if err != nil {
		return err
	}
	var firstError error
	for len(nodes) > 0 && ctx.Err() == nil {
		to := j.reserve(f, nodes)
		nodes = slices.DeleteFunc(nodes, func(node string) bool { return node == to })
		failure := j.transferWhenIdle(ctx, f, to, run)
		if failure == nil {
			return nil
		}
		j.release(to)

		// The response can have been lost, or another request can have been first.
		current, err := j.binding(ctx, f.ID)
		if err != nil {
			return failure
		}
		if current.Node == "" {
			return nil
		}
		if current.Node != f.Node && (only == "" || only == current.Node) {
			j.succeed(f, current.Node)
			return nil
		}
		firstError = cmp.Or(firstError, failure)
		if kind := fault.Of(failure); kind == fault.TooLarge || kind == fault.Integrity { // no other node would help
			return failure
		}
	}
	return cmp.Or(firstError, ctx.Err())
}

// transferWhenIdle runs one transfer. It waits while the home or its node is busy with other transfers.
func (j *filesJob) transferWhenIdle(ctx context.Context, f *record.Files, to string, run transferFunc) error {
	t := homes.Transfer{
		ID:        f.ID,
		From:      f.Node,
		To:        to,
		Actor:     j.call.Caller.Principal,
		RequestID: j.call.RequestID,
		Origin:    record.Origin{Address: j.call.Remote, Agent: j.call.Agent, Action: j.call.Route.Op.Name},
	}
	deadline := time.Now().Add(busyTimeout)
	for {
		result, err := run(ctx, t)
		if err == nil {
			j.recordTransfer(f, to, result)
			return nil
		}
		failure := fault.As(err)
		busy := failure.Kind == fault.Overloaded || failure.Kind == fault.Conflict && failure.RetryAfter > 0
		if !busy || time.Now().After(deadline) {
			return err
		}
		if err := wait.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

func (j *filesJob) recordTransfer(f *record.Files, to string, result homes.Transferred) {
	j.succeed(f, to)
	j.observe(adminapi.Info{Index: result.Index})
	if source := j.reports[f.Node]; source != nil && source.Dir != j.reports[to].Dir {
		j.note("the homes were in %s on %s, and are in %s on %s; a server that stores absolute paths needs the same upstreams.sandbox.dir on all nodes",
			source.Dir, f.Node, j.reports[to].Dir, to)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.audited = true
	j.result.Bytes += result.Size.Bytes
	if j.call.OnProgress != nil {
		j.call.OnProgress(j.result.Bytes)
	}
}
