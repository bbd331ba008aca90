package raftnode

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
)

const compactInterval = time.Second // between checks of the snapshot thresholds

// compact triggers a snapshot whenever enough entries or bytes have been applied since the previous
// one. A snapshot makes the state durable and lets Raft truncate the log, except for the last
// TrailingLogs entries. The log store's guard never deletes entries that are not archived yet.
func (n *Node) compact(ctx context.Context) {
	old := n.uncompacted()
	for wait.Sleep(ctx, aligned.Next(compactInterval)) == nil {
		entries := n.machine.entries.Load()
		if entries == 0 || entries+old < n.cfg.SnapshotEntries && n.machine.bytes.Load() < n.cfg.SnapshotBytes {
			continue // Raft cannot snapshot until it has applied an entry
		}
		n.machine.entries.Store(0)
		n.machine.bytes.Store(0)
		if err := n.snapshot(ctx); err == nil {
			old = 0
		} else if ctx.Err() == nil {
			n.log.Warn("snapshot", "error", err)
		}
	}
}

// uncompacted returns the number of entries beyond TrailingLogs that earlier processes left in the
// log. Without counting them, a node that restarts often would never reach the snapshot threshold.
func (n *Node) uncompacted() uint64 {
	first, last, err := logRange(n.store)
	if err != nil || last < first+n.cfg.TrailingLogs {
		return 0 // a store error stops the node anyway
	}
	return last - first - n.cfg.TrailingLogs
}

func (n *Node) snapshot(ctx context.Context) error {
	if err := failpoint.Eval("raftnode/snapshot"); err != nil {
		return err
	}
	err := n.await1(ctx, n.raft().Snapshot())
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return nil
	}
	if err == nil {
		n.metrics.snapshots.Inc()
	}
	return err
}

// compactionLimit returns the highest index that compaction may delete. The entry at the durable
// state's index is retained so that the next start can check the state against the log.
func (n *Node) compactionLimit() uint64 {
	floor := n.fsm.DurableIndex()
	if floor > 0 {
		floor--
	}
	if n.cfg.ArchiveFloor != nil {
		floor = min(floor, n.cfg.ArchiveFloor())
	}
	return floor
}
