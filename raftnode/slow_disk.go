package raftnode

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode/logstore"
)

// handOverRetry is the pause after an attempt to transfer leadership, during which Raft rejects commands.
const handOverRetry = 2 * time.Second

// probeDisk lets an idle node confirm that its disk is slow, and notice that it has recovered. It also tests
// the disk for a node whose own disk has stalled. The store reports a failure as fatal.
func (n *Node) probeDisk(ctx context.Context) {
	for {
		select {
		case <-time.After(aligned.Next(diskInterval)):
			_ = n.store.Probe()
		case <-n.stalls.probe:
			_ = n.store.Measure()
		case <-ctx.Done():
			return
		}
	}
}

// watchCommits raises an alarm while the disk is slow, and then transfers leadership, because every
// commit waits for the leader's disk.
func (n *Node) watchCommits(ctx context.Context) {
	for wait.Sleep(ctx, aligned.Next(conditionInterval)) == nil {
		if n.logHangs() {
			n.alarms.raise(AlarmSlowDisk, "the disk is not responding, and this node waits for it unless the other nodes can take over; check the storage of the data directory")
			continue
		}
		if !n.store.Latency().Slow {
			n.alarms.clear(AlarmSlowDisk)
			continue
		}
		n.alarms.raise(AlarmSlowDisk, "commits to the Raft log take longer than %v; stop other load on the disk of the data directory, or move the directory to a faster disk", logstore.SlowWrite)
		if n.leaderEpoch() == nil {
			continue
		}
		to := n.fasterVoter(ctx)
		if to == "" {
			continue
		}
		// Raft can report a timeout although the transfer succeeds, because this node is slow to store the new term.
		if err := n.transferLeadership(ctx, to); err != nil && ctx.Err() == nil {
			n.log.Warn("the leadership transfer from a slow disk has not completed", "error", err)
		}
		_ = wait.Sleep(ctx, handOverRetry) // the loop checks ctx
	}
}

// fasterVoter returns the server ID of a voter that should lead instead of this node, or "". The fit
// voters must be a majority without this node. Otherwise commits would still wait for a slow disk, and
// the election would need a vote that may not be stored before the election times out.
func (n *Node) fasterVoter(ctx context.Context) string {
	voters := votersOf(n.raft())
	var best string
	var fit int
	var last uint64
	for id, r := range n.reports(ctx, voters) {
		if r.Condition != conditionFit {
			continue
		}
		fit++
		if !raised(r.Alarms, AlarmClock) && r.LastIndex >= last {
			best, last = string(id), r.LastIndex
		}
	}
	if fit <= len(voters)/2 {
		return ""
	}
	return best
}
