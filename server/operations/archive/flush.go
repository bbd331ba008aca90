package archive

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

const (
	flushPoll          = 50 * time.Millisecond // between checks of the archived index
	flushRetryInterval = 2 * time.Second       // between requests to the leader, which may have changed
)

// flushTarget holds the highest index that a Flush is waiting for.
type flushTarget struct {
	index atomic.Uint64
	wake  chan struct{} // capacity 1
}

// want requests that everything up to index be archived now.
func (w *flushTarget) want(index uint64) {
	for old := w.index.Load(); old < index && !w.index.CompareAndSwap(old, index); old = w.index.Load() {
	}
	wait.Wake(w.wake)
}

// Flush archives every write acknowledged before the call and returns once those writes can be
// restored. It can be called on any node. ctx bounds the wait.
func (a *Archiver) Flush(ctx context.Context) error {
	if err := a.archiving(); err != nil {
		return err
	}
	view, info, err := a.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return err
	}
	view.Close()
	var asked time.Time
	for {
		at, err := a.position(ctx)
		if err != nil {
			return err
		}
		if at.Last >= info.Index {
			return nil
		}
		if time.Since(asked) > flushRetryInterval {
			if err := a.requestFlush(ctx, info.Index); err != nil {
				return err
			}
			asked = time.Now()
		}
		if _ = wait.Sleep(ctx, flushPoll); ctx.Err() != nil {
			return fault.New(fault.Timeout, "the log is archived up to index %d, not yet up to %d", at.Last, info.Index).
				WithHint("to see the cause of the delay, run `mcpraft pitr status`")
		}
	}
}

func (a *Archiver) requestFlush(ctx context.Context, index uint64) error {
	_, err := opFlush.CallLeader(ctx, a.rpc, flushRequest{Index: index})
	if fault.Of(err).Retryable() {
		return nil // Flush repeats the request
	}
	return err
}

func (a *Archiver) serveFlush(_ context.Context, _ peer.From, q flushRequest) (empty, error) {
	if err := a.archiving(); err != nil {
		return empty{}, err
	}
	a.wanted.want(q.Index)
	return empty{}, nil
}

// archiving returns an error if this node is not configured to archive the log.
func (a *Archiver) archiving() error {
	if err := a.configured(); err != nil {
		return err
	}
	if !a.pitr.Enabled {
		return fault.New(fault.Precondition, "log archiving is not enabled on node %s", a.c.Node).
			WithStep(fault.StepConfigure).
			WithHint("set pitr.enabled in the configuration of every node, and restart the nodes")
	}
	return nil
}
