package raftnode

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
)

// watchLeader shortens the outage after the leader's process has exited. If the leader is silent for
// Timing.Lease and its port refuses connections, this node stops waiting for the heartbeat timeout. An
// overloaded or paused leader still accepts connections, so it gets the full timeout.
//
// The election itself is unchanged. It begins with a pre-vote, which voters deny while they have a
// leader, so a firewall that rejects only this node causes no election.
func (n *Node) watchLeader(ctx context.Context) {
	lease := n.cfg.Timing.Lease
	for delay := lease; wait.Sleep(ctx, delay) == nil; {
		if n.awaitRemoteLeader(ctx) != nil {
			return
		}
		r := n.raft()
		if delay = lease - time.Since(r.LastContact()); delay > 0 {
			continue
		}
		delay = lease
		starting := r.ReloadableConfig().HeartbeatTimeout != n.cfg.Timing.Heartbeat
		if leader, ok := n.remoteLeader(); ok && !starting && n.port.Vacant(ctx, leader) {
			n.electEarly(ctx, r, leader)
		}
	}
}

// awaitRemoteLeader waits until another node is the leader.
func (n *Node) awaitRemoteLeader(ctx context.Context) error {
	for {
		moved := n.moved.wait()
		if _, ok := n.remoteLeader(); ok {
			return nil
		}
		if wait.SleepOr(ctx, aligned.Next(time.Second), moved) != nil {
			return ctx.Err()
		}
	}
}

// electEarly lowers the timeouts of r to Timing.Lease, the least that Raft accepts, until another node
// has replaced leader. Raft checks the last contact as soon as its timeout is lowered. The change is
// temporary, because a distant voter might never respond in that time.
func (n *Node) electEarly(ctx context.Context, r *raft.Raft, leader string) {
	timing := n.cfg.Timing
	ctx, cancel := context.WithTimeout(ctx, 2*timing.Election)
	defer cancel()
	ctx, stop := n.whileLeading(ctx, leader)
	defer stop()

	// Voters that start at the same time split the vote.
	position := slices.Index(votersOf(r), raft.ServerID(n.ident.serverID()))
	if position < 0 || wait.Sleep(ctx, time.Duration(position)*timing.Lease/5) != nil {
		return
	}
	n.log.Info("the leader refuses connections; starting an election", "leader", leader)
	n.setTiming(Timing{Heartbeat: timing.Lease, Election: timing.Lease})
	<-ctx.Done()
	n.setTiming(timing)
}
