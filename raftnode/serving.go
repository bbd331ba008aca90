package raftnode

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// maxLagRounds is the number of consecutive rounds of locateMembers in which a node can lag behind
// a leader before it stops serving. Every node lags briefly after an election, so one is too few.
const maxLagRounds = 2

// servingState records what CanServe needs to know about the past.
type servingState struct {
	wasReady  atomic.Bool  // the replica has been current at some time since this process started
	removed   atomic.Bool  // AlarmRemoved is raised
	lagRounds atomic.Int32 // consecutive rounds in which the node was not ready although a leader existed
}

// CanServe reports whether this node should receive traffic. Unlike Ready, it remains true when
// the cluster loses its leader, because no other node could serve better. It is false for a node
// that has not been ready since it started, whose replica can be of any age, and for a node that
// knows of a leader and cannot follow it, or that is Withdrawn. A node that reaches no other voter
// keeps serving until clients prove that the cluster continues without it. CanServe does not block.
func (n *Node) CanServe() bool {
	if n.Withdrawn() != nil {
		return false
	}
	err := n.ready()
	if err == nil {
		return true
	}
	if kind := fault.Of(err); kind != fault.NoLeader && kind != fault.Stale {
		return false
	}
	return n.servingState.wasReady.Load() && n.servingState.lagRounds.Load() < maxLagRounds && !n.servingState.removed.Load()
}

// Removed reports whether this node has learned that it is no longer a member. It does not block.
func (n *Node) Removed() bool { return n.servingState.removed.Load() && n.ready() != nil }

// checkLag updates lagRounds. It contacts other nodes only while this node is not ready. A
// leader never counts as lagging, because its followers would then lag too and no node would remain.
// Nor does a node that waits for its disk: decideSlowness compares it with the other nodes.
func (n *Node) checkLag(ctx context.Context) {
	if n.ready() == nil || n.raft().State() == raft.Leader || n.stalls.log.duration() > 0 || !n.leaderExists(ctx) {
		n.servingState.lagRounds.Store(0)
	} else if n.servingState.lagRounds.Load() < maxLagRounds {
		n.servingState.lagRounds.Add(1)
	}
}

// leaderExists reports whether this node or a voter that it reaches knows a leader. It uses
// opReadIndex, which nodes of every release serve: the leader responds with an index, and a
// follower with an error that names the leader.
func (n *Node) leaderExists(ctx context.Context) bool {
	if _, known := n.leaderName(); known {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	var exists atomic.Bool
	var wg sync.WaitGroup
	for _, id := range votersOf(n.raft()) {
		if string(id) == n.ident.serverID() {
			continue
		}
		wg.Go(func() {
			_, err := callVoter(ctx, n, id, opReadIndex, readIndexRequest{Quiet: true})
			if err == nil || fault.As(err).Details["leader"] != "" {
				exists.Store(true)
			}
		})
	}
	wg.Wait()
	return exists.Load()
}
