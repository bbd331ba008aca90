package task

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// opProcess requests the ID of a node's process (docs/format/peer.md).
var opProcess = peer.Op[struct{}, record.ID](peerop.ProcessID)

const (
	checkEvery   = time.Second
	ownerTimeout = 6 * time.Second // without a response to the leader, after which an owner has failed
	maxQueued    = 1 << 16         // IDs that wait for a commit
	purgeBytes   = 8 << 20         // removed by one command, unless a single task is larger

	drainPoll = 50 * time.Millisecond
	drainWait = 2 * time.Second // for the handover, after the time for calls has passed
)

// Run commits this node's housekeeping in batches, until ctx is done.
func (t *Tasks) Run(ctx context.Context) {
	tick := aligned.NewTicker(checkEvery)
	defer tick.Stop()
	for wait.For(ctx, tick.C) == nil {
		t.releaseOrphans(ctx)
		t.removeUnsent(ctx)
		t.markRead(ctx)
	}
}

func (t *Tasks) markRead(ctx context.Context) {
	t.flush(ctx, t.read, func(ids []record.TaskID) *fsm.PurgeTasks { return &fsm.PurgeTasks{Read: ids} })
}

func (t *Tasks) releaseOrphans(ctx context.Context) {
	t.flush(ctx, t.orphans, func(ids []record.TaskID) *fsm.PurgeTasks {
		return &fsm.PurgeTasks{Release: ids, Lost: t.self.Process}
	})
}

// flush commits a command for each batch of queued IDs. IDs stay in the queue until that succeeds.
func (t *Tasks) flush(ctx context.Context, queue map[record.TaskID]bool, command func([]record.TaskID) *fsm.PurgeTasks) {
	t.mu.Lock()
	ids := slices.Collect(maps.Keys(queue))
	t.mu.Unlock()
	for batch := range slices.Chunk(ids, fsm.MaxPurgeBatch) {
		ctx, cancel := context.WithTimeout(ctx, leaderWait)
		_, err := t.commit(ctx, command(batch))
		if cancel(); err != nil {
			return
		}
		t.mu.Lock()
		for _, id := range batch {
			delete(queue, id)
		}
		t.mu.Unlock()
	}
}

// Drain prepares this node for shutdown. Its tasks can run until calls is done. Drain then stops their
// calls and releases them, which takes at most 2 s.
func (t *Tasks) Drain(calls context.Context) {
	t.awaitRuns(calls)
	t.mu.Lock()
	t.draining = true
	runs := slices.Collect(maps.Values(t.runs))
	t.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(calls), drainWait)
	defer cancel()
	var crew supervise.Crew
	for _, r := range runs {
		crew.Go(func() {
			_ = r.update(ctx, 0, nil) // an earlier checkpoint also works
			if task, _ := r.current(ctx); task != nil && task.Resumable {
				r.stop(Released{})
			} else {
				r.stop(fault.New(fault.OutcomeUnknown, "the node that ran the task was stopped; the tool may have run: %w", mcp.ErrNodeLost).
					WithHint("check whether it took effect before you retry"))
			}
		})
	}
	crew.Wait()
	t.awaitRuns(ctx)
	t.removeUnsent(ctx)
	t.releaseOrphans(ctx)
}

func (t *Tasks) awaitRuns(ctx context.Context) {
	for ctx.Err() == nil {
		t.mu.Lock()
		n := len(t.runs)
		t.mu.Unlock()
		if n == 0 {
			return
		}
		_ = wait.Sleep(ctx, drainPoll)
	}
}

// lead releases the tasks of failed owners and removes expired tasks, until ctx is done. It runs on
// the leader.
func (t *Tasks) lead(ctx context.Context, term raftnode.Term) error {
	defer t.active.Set(0)
	defer t.stored.Set(0)
	tick := aligned.NewTicker(checkEvery)
	defer tick.Stop()
	var seen map[record.TaskOwner]time.Time
	for wait.For(ctx, tick.C) == nil {
		var owners []record.TaskOwner
		err := t.view(ctx, func(view *fsm.View) error {
			active, bytes, err := view.TaskUsage(0)
			t.active.Set(float64(active))
			t.stored.Set(float64(bytes))
			if err == nil && active > 0 {
				owners, err = view.TaskOwners(0)
			}
			return err
		})
		seen = t.probe(ctx, owners, seen)
		for owner, at := range seen {
			if err == nil && time.Since(at) > ownerTimeout {
				err = t.purge(ctx, term, func(view *fsm.View) (*fsm.PurgeTasks, error) { return planRelease(view, owner) })
			}
		}
		if err == nil {
			err = t.purge(ctx, term, planExpiry)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// probe returns when each owner was last known to run. The time is zero if its node has restarted.
func (t *Tasks) probe(ctx context.Context, owners []record.TaskOwner, before map[record.TaskOwner]time.Time) map[record.TaskOwner]time.Time {
	ctx, cancel := context.WithTimeout(ctx, checkEvery)
	defer cancel()
	times := supervise.Map(owners, func(owner record.TaskOwner) time.Time {
		process, err := t.self.Process, error(nil)
		if owner.Node != t.self.Node {
			process, err = opProcess.Call(ctx, t.node, owner.Node, struct{}{})
		}
		at, known := before[owner]
		if err == nil && process != owner.Process {
			return time.Time{}
		} else if err == nil || !known {
			return time.Now()
		}
		return at
	})
	seen := make(map[record.TaskOwner]time.Time)
	for i, owner := range owners {
		seen[owner] = times[i]
	}
	return seen
}

// purge commits the commands that plan returns, until they have no effect.
func (t *Tasks) purge(ctx context.Context, term raftnode.Term, plan func(*fsm.View) (*fsm.PurgeTasks, error)) error {
	for {
		var command *fsm.PurgeTasks
		err := t.view(ctx, func(view *fsm.View) (err error) {
			command, err = plan(view)
			return err
		})
		if err != nil || len(command.Release)+len(command.Expire) == 0 {
			return err
		}
		receipt, err := t.node.Propose(ctx, raftnode.Request{Actor: t.actor, Term: uint64(term), Command: command})
		counts, _ := receipt.Outcome.Counts()
		if err != nil || counts.Changed == 0 {
			return err
		}
		if len(command.Release) > 0 {
			t.events.WithLabelValues("released").Add(float64(counts.Changed))
			t.Recheck() // the failed owner may have missed a revocation
		}
	}
}

func planRelease(view *fsm.View, owner record.TaskOwner) (*fsm.PurgeTasks, error) {
	command := &fsm.PurgeTasks{Lost: owner.Process}
	for task, err := range view.TasksOfOwner(0, owner.Process) {
		if err != nil || len(command.Release) == fsm.MaxPurgeBatch {
			return command, err
		}
		command.Release = append(command.Release, task.ID)
	}
	return command, nil
}

func planExpiry(view *fsm.View) (*fsm.PurgeTasks, error) {
	command, bytes := new(fsm.PurgeTasks), uint64(0)
	now := view.Now(time.Now())
	for task, err := range view.TasksByExpiry(0) {
		if err != nil || task.Expires > now || len(command.Expire) == fsm.MaxPurgeBatch || bytes >= purgeBytes {
			return command, err
		}
		command.Expire, bytes = append(command.Expire, task.ID), bytes+task.Bytes
	}
	return command, nil
}
