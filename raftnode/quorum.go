package raftnode

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// CanRemove returns an error if Remove would leave the cluster without a quorum, as far as this node
// can tell. It changes nothing.
func (n *Node) CanRemove(ctx context.Context, node string) error {
	if s, votes := n.voterOf(node); votes {
		return n.canSpare(ctx, s.ID)
	}
	return nil
}

// canSpare returns an error if fewer than a majority of the voters other than id are reachable.
func (n *Node) canSpare(ctx context.Context, id raft.ServerID) error {
	var rest []raft.ServerID
	for _, v := range votersOf(n.raft()) {
		if v != id {
			rest = append(rest, v)
		}
	}
	if len(rest) == 0 {
		return fault.New(fault.Conflict, "%s is the only voter", id).WithHint("promote another node first")
	}
	alive := len(n.reports(ctx, rest))
	if need := len(rest)/2 + 1; alive < need {
		return fault.New(fault.Conflict, "the cluster would lose quorum: without %s it has %d voters, of which %d are reachable, and %d are required", id, len(rest), alive, need).
			WithHint("first restart the unavailable voters, or remove the voters that are permanently gone")
	}
	return nil
}

// canJoin returns an error if the cluster would have no reachable majority after promoting id. id
// counts only if it has caught up. A new configuration takes effect as soon as it is logged, so
// there would be no leader left to undo the change.
func (n *Node) canJoin(ctx context.Context, id raft.ServerID, voters []raft.ServerID) error {
	reports := n.reports(ctx, append(voters, id))
	if r, ok := reports[id]; ok && r.lag(n.raft().LastIndex()) > 0 {
		delete(reports, id)
	}
	if need := (len(voters)+1)/2 + 1; len(reports) < need {
		return fault.New(fault.Conflict, "the cluster would lose quorum: with %s it would have %d voters, of which %d are reachable and caught up, and %d are required", id, len(voters)+1, len(reports), need).
			WithHint("first start the node and wait for it to catch up, or restart the unavailable voters")
	}
	return nil
}

// reports returns the reports of the servers that respond within reportTimeout.
func (n *Node) reports(ctx context.Context, ids []raft.ServerID) map[raft.ServerID]report {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	var mu sync.Mutex
	answers := make(map[raft.ServerID]report)
	var wg sync.WaitGroup
	for _, id := range ids {
		wg.Go(func() {
			if r, err := n.reportOf(ctx, string(id)); err == nil {
				mu.Lock()
				defer mu.Unlock()
				answers[id] = r
			}
		})
	}
	wg.Wait()
	return answers
}
