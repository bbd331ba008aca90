package task

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// saveEvery is the minimum time between two commits for a status message or a stream position.
const saveEvery = 5 * time.Second

// Released is the context.Cause of a call that another process can continue. The upstream must not be
// notified.
type Released struct{}

func (Released) Error() string { return "another node continues the task" }

// HandedOver returns true; see session.HandedOver.
func (Released) HandedOver() bool { return true }

// A Run is this process's ownership of a task. Its holder must call End, Revoke or AwaitApproval exactly
// once. The other methods are safe for concurrent use.
type Run struct {
	tasks *Tasks
	id    record.TaskID
	stop  context.CancelCauseFunc // cancels the call
	claim bool                    // see Claims

	watcher *supervise.Crew
	unsaved chan struct{} // capacity 1

	saving  chan struct{}   // capacity 1; full during an update, so that checkpoints commit in order
	claimed map[string]bool // keys that an Ask waits for; guarded by saving

	mu         sync.Mutex
	message    string
	checkpoint Checkpoint
}

// ID returns the ID of the task.
func (r *Run) ID() record.TaskID { return r.id }

// Start creates a task that this process owns. draft holds its principal, endpoint, tool, request and
// state, and can hold a retention. stop is called if the task ends elsewhere or gets another owner.
func (t *Tasks) Start(ctx context.Context, draft *Task, stop context.CancelCauseFunc) (*Run, error) {
	draft.ID, draft.Owner = newID(), t.self
	return t.own(draft, stop, func() error { return t.create(ctx, draft, maxRunTime) })
}

// Hold creates a task without an owner, for a call that waits for an approval. It fails after within.
func (t *Tasks) Hold(ctx context.Context, draft *Task, within time.Duration) error {
	draft.ID = newID()
	return t.create(ctx, draft, within)
}

// create commits draft, and fills in the fields that a client sees.
func (t *Tasks) create(ctx context.Context, draft *Task, within time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	err := t.commitDraft(ctx, draft, within)
	var stored *Task
	if err == nil {
		stored, err = t.load(ctx, draft.ID, raftnode.ReadOptions{Mode: raftnode.Any})
	}
	if err != nil {
		t.events.WithLabelValues("rejected").Inc()
		return err
	}
	*draft = *stored
	t.events.WithLabelValues("created").Inc()
	return nil
}

func (t *Tasks) commitDraft(ctx context.Context, draft *Task, within time.Duration) error {
	draft.Retention, draft.Resumable = cmp.Or(draft.Retention, uint64(t.c.Retention.Milliseconds())), draft.resumable()
	command := &fsm.CreateTask{Task: draft.Task, Within: uint64(min(within, record.MaxTaskPeriod).Milliseconds())}
	request, err := record.Marshal(&draft.Request)
	if err == nil {
		command.Request, err = t.keys.Seal(record.PurposeTask, draft.ID.PageBinding(0), request)
	}
	if err == nil {
		command.Task.State, err = t.sealState(draft.ID, &draft.State)
	}
	if err == nil {
		err = t.commitWithRoom(ctx, draft.Principal, command, len(request))
	}
	return err
}

// Adopt makes this process the owner of a task that has no owner, unless the task has changed since it
// was read. It removes the checkpoint of an approval or a claim, because the caller will send the call.
func (t *Tasks) Adopt(ctx context.Context, task *Task, stop context.CancelCauseFunc) (*Run, error) {
	next := *task
	if next.State.Checkpoint.Approval != 0 || next.IsClaim() {
		next.State = State{Asked: next.State.Asked}
	}
	run, err := t.own(&next, stop, func() error {
		return t.update(ctx, task.ID, maxRunTime, func(stored *Task) error {
			if stored.Revision != task.Revision || !stored.Owner.IsZero() {
				return errOwned
			}
			stored.Owner, stored.State = t.self, next.State
			return nil
		})
	})
	if err == nil && !run.claim {
		t.events.WithLabelValues("adopted").Inc()
	}
	return run, err
}

var errOwned = fault.New(fault.Fenced, "the task has another owner")

// own returns the Run of a task, after acquire has committed the ownership.
func (t *Tasks) own(task *Task, stop context.CancelCauseFunc, acquire func() error) (*Run, error) {
	r := &Run{
		tasks: t, id: task.ID, stop: stop, claim: task.IsClaim(), unsaved: make(chan struct{}, 1), saving: make(chan struct{}, 1), claimed: make(map[string]bool),
		message: task.State.Message, checkpoint: task.State.Checkpoint,
	}
	var ctx context.Context
	r.watcher, ctx = supervise.NewCrew(context.Background())
	t.mu.Lock()
	switch {
	case t.draining:
		t.mu.Unlock()
		return nil, fault.New(fault.Unavailable, "this node is stopping").WithHint("retry the request on another node").After(time.Second)
	case t.runs[r.id] != nil || t.orphans[r.id]:
		t.mu.Unlock()
		return nil, errOwned
	}
	t.runs[r.id] = r
	t.mu.Unlock()
	if err := acquire(); err != nil {
		r.close(mayHaveApplied(err))
		return nil, err
	}
	r.watcher.Go(func() { r.watch(ctx) })
	return r, nil
}

// close ends the Run. If stillOwned is set, the task is released later.
func (r *Run) close(stillOwned bool) {
	r.watcher.Stop()
	r.tasks.mu.Lock()
	defer r.tasks.mu.Unlock()
	delete(r.tasks.runs, r.id)
	if stillOwned && len(r.tasks.orphans) < maxQueued {
		r.tasks.orphans[r.id] = true
	}
}

// watch saves the latest status message and stream position, and stops the call once this process no
// longer owns the task.
func (r *Run) watch(ctx context.Context) {
	changed, unwatch := r.tasks.Watch(r.id)
	defer unwatch()
	unsaved, paused := r.unsaved, (<-chan time.Time)(nil)
	for check := true; ; {
		if check {
			if _, cause := r.current(ctx); cause != nil {
				r.stop(cause)
				return
			}
		}
		check = false
		select {
		case <-changed:
			check = true
		case <-unsaved:
			if r.update(ctx, 0, nil) != nil {
				wait.Wake(r.unsaved)
			}
			unsaved, paused = nil, time.After(saveEvery)
		case <-paused:
			unsaved = r.unsaved
		case <-ctx.Done():
			return
		}
	}
}

// current returns the task from the local replica, or the reason why the call must stop. Both are nil
// if the task cannot be read.
func (r *Run) current(ctx context.Context) (task *Task, cause error) {
	task, err := r.tasks.load(ctx, r.id, raftnode.ReadOptions{Mode: raftnode.Any})
	switch {
	case fault.Of(err) == fault.NotFound, err == nil && !task.Status.Active():
		return nil, errEnded
	case err == nil && task.Owner != r.tasks.self:
		return nil, Released{}
	}
	return task, nil
}

// update commits the latest status message and checkpoint, and change if it is not nil.
func (r *Run) update(ctx context.Context, within time.Duration, change func(*Task) error) error {
	r.saving <- struct{}{}
	defer func() { <-r.saving }()
	return r.tasks.update(ctx, r.id, within, func(task *Task) error {
		if task.Owner != r.tasks.self {
			return errOwned
		}
		r.mu.Lock()
		same := task.State.Message == r.message && task.State.Checkpoint == r.checkpoint
		task.State.Message, task.State.Checkpoint = r.message, r.checkpoint
		r.mu.Unlock()
		switch {
		case change != nil:
			return change(task)
		case same:
			return errUnchanged
		}
		return nil
	})
}

// Report sets the status message. It does not block.
func (r *Run) Report(message string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.message = safetext.Truncate(message, maxMessage, "")
	wait.Wake(r.unsaved)
}

// Reached sets a checkpoint that supersedes an earlier one, which must still be safe to continue from.
// It does not block.
func (r *Run) Reached(c Checkpoint) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checkpoint = c
	wait.Wake(r.unsaved)
}

// Save commits a checkpoint. If it fails, the earlier checkpoint may still be in effect.
func (r *Run) Save(ctx context.Context, c Checkpoint) error {
	r.mu.Lock()
	r.checkpoint = c
	r.mu.Unlock()
	return persist(ctx, func() error { return r.update(ctx, 0, nil) })
}

// maxAsked limits the input requests of one task.
const maxAsked = 100

// Ask publishes an input request and waits for the response, which any node can commit. If an earlier
// owner has published an equal request, Ask uses that request and its response.
func (r *Run) Ask(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	if len(m.Params()) > MaxInputBytes {
		return nil, fault.New(fault.TooLarge, "the request has %d bytes, the limit in a task is %d", len(m.Params()), MaxInputBytes)
	}
	changed, unwatch := r.tasks.Watch(r.id)
	defer unwatch()
	var key string
	err := persist(ctx, func() error {
		return r.update(ctx, 0, func(task *Task) (err error) {
			key, err = r.publish(&task.State, m, key)
			return err
		})
	})
	for err == nil {
		var task *Task
		if task, err = r.current(ctx); err != nil {
			r.stop(err)
			return nil, err
		}
		if response := task.response(key); response != nil {
			if err := r.withdraw(ctx, key); err != nil { // or a later owner could use it for another request
				return nil, err
			}
			return mcp.Parse(response, mcp.FromUpstream)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			if err = context.Cause(ctx); !errors.Is(err, Released{}) {
				ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaderWait)
				_ = r.withdraw(ctx, key) // otherwise it ends with the task
				cancel()
			}
		}
	}
	return nil, err
}

// publish adds m to the inputs of s and returns its key. earlier is the key from an attempt that may
// not have committed.
func (r *Run) publish(s *State, m *mcp.Message, earlier string) (key string, err error) {
	delete(r.claimed, earlier)
	i := slices.IndexFunc(s.Inputs, func(in Input) bool {
		return !r.claimed[in.Key] && in.Method == m.Method() && bytes.Equal(in.Params, m.Params())
	})
	if i < 0 {
		if len(s.Inputs) >= MaxInputs || s.Asked >= maxAsked {
			return "", fault.New(fault.Quota, "a task can have %d open input requests, and %d in total", MaxInputs, maxAsked)
		}
		for s.Asked++; r.claimed[InputKey(s.Asked)]; s.Asked++ { // by an attempt that has not committed
		}
		i, s.Inputs = len(s.Inputs), append(s.Inputs, Input{Key: InputKey(s.Asked), Method: m.Method(), Params: m.Params()})
	}
	r.claimed[s.Inputs[i].Key] = true
	return s.Inputs[i].Key, nil
}

// InputKey returns the key of a call's nth input request.
func InputKey(n uint32) string { return fmt.Sprint("input-", n) }

func (t *Task) response(key string) []byte {
	for i := 0; t != nil && i < len(t.State.Inputs); i++ {
		if t.State.Inputs[i].Key == key {
			return t.State.Inputs[i].Response
		}
	}
	return nil
}

func (r *Run) withdraw(ctx context.Context, key string) error {
	return persist(ctx, func() error {
		return r.update(ctx, 0, func(task *Task) error {
			task.State.Inputs = slices.DeleteFunc(task.State.Inputs, func(in Input) bool { return in.Key == key })
			return nil
		})
	})
}

// AwaitApproval gives up the task until an approval is decided. The call must not have been sent. The
// task fails after within.
func (r *Run) AwaitApproval(ctx context.Context, at Checkpoint, message string, within time.Duration) {
	r.watcher.Stop()
	r.Report(message)
	r.disown(ctx, at, within)
}

// disown leaves the task at a checkpoint without an owner, and ends the Run.
func (r *Run) disown(ctx context.Context, at Checkpoint, within time.Duration) {
	r.watcher.Stop()
	r.Reached(at)
	err := persist(ctx, func() error {
		return r.update(ctx, min(within, record.MaxTaskPeriod), func(task *Task) error {
			task.Owner = record.TaskOwner{}
			return nil
		})
	})
	r.close(err != nil)
}

// persistFor limits how long an owner waits for a leader. The leader releases the tasks of an owner that
// it cannot reach much earlier.
const (
	persistFor   = 5 * time.Minute
	persistPause = 200 * time.Millisecond
)

// persist repeats an idempotent commit until the cluster accepts or rejects it.
func persist(ctx context.Context, commit func() error) error {
	for until := time.Now().Add(persistFor); ; {
		err := commit()
		switch fault.Of(err) {
		case fault.NoLeader, fault.Unavailable, fault.Overloaded, fault.Timeout, fault.OutcomeUnknown:
		default:
			return err
		}
		_ = wait.Sleep(ctx, persistPause)
		if ctx.Err() != nil || time.Now().After(until) {
			return err
		}
	}
}
