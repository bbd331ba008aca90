package raftnode

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode/logstore"
)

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

// watchCommits raises an alarm while the disk is slow.
func (n *Node) watchCommits(ctx context.Context) {
	for wait.Sleep(ctx, aligned.Next(conditionInterval)) == nil {
		switch {
		case n.logHangs():
			n.alarms.raise(AlarmSlowDisk, "the disk is not responding, and this node waits for it unless the other nodes can take over; check the storage of the data directory")
		case n.store.Latency().Slow:
			n.alarms.raise(AlarmSlowDisk, "commits to the Raft log take longer than %v; stop other load on the disk of the data directory, or move the directory to a faster disk", logstore.SlowWrite)
		default:
			n.alarms.clear(AlarmSlowDisk)
		}
	}
}
