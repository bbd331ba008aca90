package task

import (
	"cmp"
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

// Revoke cancels the task because its call is no longer allowed, and ends the Run.
func (r *Run) Revoke(ctx context.Context) {
	r.watcher.Stop()
	r.close(persist(ctx, func() error { return r.tasks.revoke(ctx, r.id) }) != nil)
}

// revoke cancels a task. It succeeds if the task has already ended.
func (t *Tasks) revoke(ctx context.Context, id record.TaskID) error {
	_, err := t.commit(ctx, &fsm.EndTask{ID: id, Status: record.TaskCanceled, Reason: record.TaskRevoked})
	switch fault.Of(err) {
	case 0:
		t.events.WithLabelValues(record.TaskCanceled.String()).Inc()
	case fault.Conflict, fault.NotFound:
	default:
		return err
	}
	return nil
}

// Recheck makes the leader pass the tasks that have no owner to the function of RevokeUnowned. It does
// not block.
func (t *Tasks) Recheck() { wait.Wake(t.recheck) }

const (
	minScanPause  = 250 * time.Millisecond
	scanShare     = 20 // the pause is at least this many times as long as the scan
	revokesAtOnce = 64
)

const rescanInterval = 10 * time.Second

// RevokeUnowned registers a leader task that cancels each task without an owner for which revoked
// returns true, and then passes its last active version to ended. An owner checks its own tasks. Both
// functions can be called concurrently, and ended must not block.
func (t *Tasks) RevokeUnowned(revoked func(context.Context, *Task) (bool, error), ended func(*Task)) {
	t.node.LeaderTask("revoked tasks", func(ctx context.Context, _ raftnode.Term) error {
		for {
			began := time.Now()
			ids, err := t.unowned(ctx)
			pause := time.After(max(minScanPause, scanShare*time.Since(began)))
			var checks errgroup.Group
			checks.SetLimit(revokesAtOnce)
			for _, id := range ids {
				checks.Go(func() error {
					task, _ := t.load(ctx, id, raftnode.ReadOptions{Mode: raftnode.Any})
					if task == nil || !task.Owner.IsZero() {
						return nil // a task that cannot be read cannot be continued either
					}
					if yes, err := revoked(ctx, task); !yes || err != nil {
						return err
					}
					err := t.revoke(ctx, id)
					if err == nil || mayHaveApplied(err) { // the next scan would not find the task
						ended(task)
					}
					return err
				})
			}
			if err := cmp.Or(checks.Wait(), err); err != nil {
				return err
			}
			_ = wait.For(ctx, pause)
			var again <-chan time.Time
			if len(ids) > 0 { // a change of a user's groups wakes no watcher
				again = time.After(rescanInterval)
			}
			select {
			case <-again:
			case <-t.recheck:
			case <-ctx.Done():
				return nil
			}
		}
	})
}

// unowned returns the active tasks that have no owner. There are at most fsm.MaxActiveTasks.
func (t *Tasks) unowned(ctx context.Context) (ids []record.TaskID, err error) {
	err = t.view(ctx, func(view *fsm.View) error {
		if active, _, err := view.TaskUsage(0); err != nil || active == 0 {
			return err
		}
		for task, err := range view.TasksOfOwner(0, record.ID{}) {
			if err != nil {
				return err
			}
			if task.Status.Active() {
				ids = append(ids, task.ID)
			}
		}
		return nil
	})
	return ids, err
}
