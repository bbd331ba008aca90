package cluster

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	// peersTimeout exceeds the half second that a voter waits for the other members, and is below
	// the two seconds that the chart gives a probe.
	peersTimeout = 1500 * time.Millisecond
	// peersInterval limits how often probes, which need no token, cause calls to other nodes.
	peersInterval = 500 * time.Millisecond
)

// peersCheck caches the result of the check "peers".
type peersCheck struct {
	mu     sync.Mutex // held during the calls, so that concurrent probes share them
	result adminapi.Check
	at     time.Time
	synced bool // the other checks passed at that time
}

// checkPeers passes if every live voter has connected to this process. A node that restarts at a
// new address is ready as soon as the leader reaches it, but another voter can still resolve the
// old address. That voter would be cut off if the leader restarted next.
//
// A pass is final only if the node is synced. Before that, live voters can appear to be down.
func (h *Handlers) checkPeers(ctx context.Context, synced bool) adminapi.Check {
	p := &h.peers
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.synced && p.result.OK || p.synced == synced && time.Since(p.at) < peersInterval {
		return p.result
	}
	p.result, p.synced = adminapi.Check{Name: "peers"}, synced
	switch waiting, err := h.unconnectedVoters(context.WithoutCancel(ctx)); {
	case err != nil:
		p.result.Detail = "cannot list the members: " + err.Error()
	case len(waiting) > 0:
		p.result.Detail = "waiting for connections to and from " + strings.Join(waiting, ", ")
	default:
		p.result.OK = true
	}
	p.at = time.Now()
	return p.result
}

// unconnectedVoters returns the live voters that have not confirmed a connection to this process.
// It requests the status of each voter, which makes that voter call every member. A voter is live
// if it responds, if its response is late, or if another voter reaches it.
func (h *Handlers) unconnectedVoters(ctx context.Context) ([]string, error) {
	members, err := h.Membership.Known()
	if err != nil {
		return nil, err
	}
	var voters []string
	for _, m := range members {
		if m.Voter && !m.Former && m.Node != h.Node {
			voters = append(voters, m.Node)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, peersTimeout)
	defer cancel()
	process := h.Observer.Status().Process
	live, done := map[string]bool{}, map[string]bool{}
	for _, r := range operation.QueryNodes(ctx, voters, h.membersSeenBy) {
		if kind := fault.Of(r.Err); r.Err == nil || kind == fault.Timeout || kind == fault.Overloaded || kind == fault.OutcomeUnknown {
			live[r.Node] = true
		}
		for _, m := range r.Value {
			switch {
			case m.Reachable && m.Node == h.Node && m.Process == process:
				done[r.Node] = true
			case m.Reachable && m.Serving && !m.Former && slices.Contains(voters, m.Node):
				live[m.Node] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(live)), func(node string) bool { return done[node] }), nil
}

// membersSeenBy returns the members as another node sees them.
func (h *Handlers) membersSeenBy(ctx context.Context, node string) ([]adminapi.Member, error) {
	r := &adminapi.StatusRequest{Node: node}
	result, _, err := h.Relay(ctx, h.Operations[adminapi.OpStatus.String()], node, r)
	if err != nil {
		return nil, err
	}
	return result.(adminapi.Status).Members, nil
}
