package fsm

import (
	"cmp"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

func milliseconds(ms uint64) time.Duration { return time.Duration(ms) * time.Millisecond }

// CreateTask creates a working task. It fails after Within, unless an update extends that.
type CreateTask struct {
	Task    record.Task `cbor:"1,keyasint"`
	Request []byte      `cbor:"2,keyasint"` // page 0
	Within  uint64      `cbor:"3,keyasint"` // in ms
}

func (*CreateTask) kind() kind { return kindCreateTask }

func (c *CreateTask) validate() error {
	return cmp.Or(c.Task.Validate(), (&record.TaskPage{Sealed: c.Request}).Validate(), record.ValidTaskPeriod(c.Within))
}

func (c *CreateTask) apply(t *tx) Outcome {
	given := &c.Task
	task := record.Task{
		ID: given.ID, Principal: given.Principal, Endpoint: given.Endpoint, Server: given.Server, Tool: given.Tool, Retention: given.Retention,
		Status: record.TaskWorking, Owner: given.Owner, Resumable: given.Resumable, State: given.State, Bindings: given.Bindings,
		Timeline: t.meta.Timeline, Created: t.now, Updated: t.now, Expires: t.now.Add(milliseconds(c.Within)), Revision: t.revision, Bytes: uint64(len(c.Request)),
	}
	if t.task(task.ID) != nil {
		return reject(fault.Conflict, "task %v already exists", task.ID)
	}
	if o, ok := t.checkUnclaimed(&task); !ok {
		return o
	}
	if o, ok := taskQuota(t.scope, task.Principal, usageOfTask(&task), t.count); !ok {
		return o
	}
	t.saveTask(nil, &task)
	t.bindTask(&task)
	taskPages.put(t, nil, &record.TaskPage{Task: task.ID, Sealed: c.Request})
	return accept()
}

func (*CreateTask) rejections() []rejection {
	return []rejection{
		{fault.Conflict, "it exists, or an identical call has a claim"},
		{fault.Quota, "the limit on active tasks is reached"},
		{fault.TooLarge, "the storage limit is reached"},
	}
}

// activeTask returns a task that has not ended, or the rejection.
func (t *tx) activeTask(id record.TaskID) (*record.Task, Outcome) {
	switch task := t.task(id); {
	case task == nil:
		return nil, reject(fault.NotFound, "task %v does not exist", id)
	case !task.Status.Active():
		return nil, reject(fault.Conflict, "task %v has already ended with the status %v", id, task.Status)
	default:
		return task, Outcome{}
	}
}

func activeTaskRejections(more ...rejection) []rejection {
	return append([]rejection{{fault.NotFound, "it does not exist"}, {fault.Conflict, "it has ended"}}, more...)
}

// UpdateTask replaces the status, the owner and the state of an active task.
type UpdateTask struct {
	ID         record.TaskID     `cbor:"1,keyasint"`
	IfRevision uint64            `cbor:"2,keyasint"`
	Status     record.TaskStatus `cbor:"3,keyasint"`
	Owner      record.TaskOwner  `cbor:"4,keyasint,omitzero"`
	Resumable  bool              `cbor:"5,keyasint,omitempty"`
	State      []byte            `cbor:"6,keyasint,omitempty"`
	Within     uint64            `cbor:"7,keyasint,omitempty"` // as in CreateTask; 0 leaves the deadline unchanged
}

func (*UpdateTask) kind() kind { return kindUpdateTask }

func (c *UpdateTask) validate() error {
	if !c.Status.Active() {
		return fault.New(fault.Invalid, "invalid status %v in an update of a task: must be working or input_required", c.Status)
	}
	return cmp.Or(c.Owner.Validate(), record.ValidTaskState(c.State), record.ValidTaskPeriod(max(c.Within, 1)))
}

func (c *UpdateTask) apply(t *tx) Outcome {
	old, o := t.activeTask(c.ID)
	switch {
	case old == nil:
		return o
	case old.Revision != c.IfRevision || old.Timeline != t.meta.Timeline:
		return rejectAt(old.Revision, fault.Precondition, "task %v has changed, or predates a restore", c.ID)
	case c.Status == record.TaskInputRequired && len(c.State) > len(old.State): // other updates let a task finish
		if o, ok := taskQuota(t.scope, old.Principal, taskUsage{bytes: uint64(len(c.State) - len(old.State))}, t.count); !ok {
			return o
		}
	}
	task := *old
	task.Status, task.Owner, task.Resumable, task.State, task.Updated, task.Revision = c.Status, c.Owner, c.Resumable, c.State, t.now, t.revision
	if c.Within != 0 {
		task.Expires = t.now.Add(milliseconds(c.Within))
	}
	t.saveTask(old, &task)
	return accept()
}

func (*UpdateTask) rejections() []rejection {
	return activeTaskRejections(rejection{fault.Precondition, "its revision or timeline differs"}, rejection{fault.TooLarge, "an input request exceeds the storage limit"})
}

// StageTaskPage stores a page of a task's result. Clients see it after EndTask.
type StageTaskPage struct {
	Page  record.TaskPage `cbor:"1,keyasint"`
	Owner record.ID       `cbor:"2,keyasint"` // the process that must own the task
}

func (*StageTaskPage) kind() kind { return kindStageTaskPage }

func (c *StageTaskPage) validate() error {
	if c.Page.Number == 0 || c.Owner.IsZero() {
		return fault.New(fault.Invalid, "invalid page of a result: its number or its owner is missing")
	}
	return c.Page.Validate()
}

func (c *StageTaskPage) apply(t *tx) Outcome {
	old, o := t.ownedTask(c.Page.Task, c.Owner)
	if old == nil {
		return o
	}
	task := *old
	if o, ok := t.putTaskPage(&task, &c.Page); !ok {
		return o
	}
	t.saveTask(old, &task)
	return accept()
}

func (*StageTaskPage) rejections() []rejection {
	return activeTaskRejections(rejection{fault.Fenced, "another process owns it"}, rejection{fault.TooLarge, "the storage limit is reached"})
}

// ownedTask is like activeTask, and also checks the owner, unless that is zero.
func (t *tx) ownedTask(id record.TaskID, owner record.ID) (*record.Task, Outcome) {
	task, o := t.activeTask(id)
	if task != nil && !owner.IsZero() && task.Owner.Process != owner {
		return nil, reject(fault.Fenced, "task %v has another owner", id)
	}
	return task, o
}

// putTaskPage stores p and adds it to the size of task, which the caller must save.
func (t *tx) putTaskPage(task *record.Task, p *record.TaskPage) (Outcome, bool) {
	size, earlier := uint64(len(p.Sealed)), t.taskPageSize(task.ID, p.Number)
	if task.IsClaim() && !t.hasRoomForClaimResult(task.Principal, size-min(size, earlier)) {
		return reject(fault.TooLarge, "the results of claims have reached their storage limit"), false
	}
	if o, ok := taskQuota(t.scope, task.Principal, taskUsage{bytes: size - min(size, earlier)}, t.count); !ok {
		return o, false
	}
	task.Bytes, task.Staged = task.Bytes+size-earlier, max(task.Staged, p.Number)
	taskPages.put(t, nil, p)
	return Outcome{}, true
}

// taskPageSize returns 0 if the page does not exist.
func (t *tx) taskPageSize(id record.TaskID, number uint32) uint64 {
	if p := taskPages.get(t, taskPageKey(t.scope, id, number)); p != nil {
		return uint64(len(p.Sealed))
	}
	return 0
}

// EndTask sets the final status of a task, and starts its retention period. The result consists of
// the pages that were staged before page number Pages, and Last.
type EndTask struct {
	ID        record.TaskID     `cbor:"1,keyasint"`
	Owner     record.ID         `cbor:"2,keyasint,omitzero"` // the process that must own the task; zero means any
	Status    record.TaskStatus `cbor:"3,keyasint"`
	Reason    string            `cbor:"4,keyasint,omitempty"`
	ToolError bool              `cbor:"5,keyasint,omitempty"`
	Pages     uint32            `cbor:"6,keyasint,omitempty"` // 0 if there is no result
	Last      []byte            `cbor:"7,keyasint,omitempty"`
}

func (*EndTask) kind() kind { return kindEndTask }

func (c *EndTask) validate() error {
	switch {
	case c.Status < record.TaskCompleted || c.Status > record.TaskCanceled:
		return fault.New(fault.Invalid, "invalid final status %v of a task: must be completed, failed or cancelled", c.Status)
	case c.Pages > 0:
		return cmp.Or((&record.TaskPage{Number: c.Pages, Sealed: c.Last}).Validate(), validTaskReason(c.Reason))
	case c.Status == record.TaskCompleted || len(c.Last) > 0:
		return fault.New(fault.Invalid, "invalid result of a task: the number of pages is missing")
	}
	return validTaskReason(c.Reason)
}

func validTaskReason(reason string) error {
	return record.ValidText("reason", cmp.Or(reason, "none"), record.MaxName)
}

func (c *EndTask) apply(t *tx) Outcome {
	old, o := t.ownedTask(c.ID, c.Owner)
	if old == nil {
		return o
	}
	task := *old
	if c.Pages > 0 {
		if o, ok := t.putTaskPage(&task, &record.TaskPage{Task: c.ID, Number: c.Pages, Sealed: c.Last}); !ok {
			return o
		}
	}
	if c.Reason == record.TaskByAdmin { // the only change of a task that has an audit event
		t.action = "tasks.cancel"
	}
	task.Pages, task.ToolError = c.Pages, c.ToolError
	t.endTask(old, task, c.Status, c.Reason)
	return accept()
}

func (*EndTask) rejections() []rejection { return (*StageTaskPage)(nil).rejections() }

// endTask also removes the staged pages that are not part of the result.
func (t *tx) endTask(old *record.Task, task record.Task, status record.TaskStatus, reason string) {
	if old.Timeline != t.meta.Timeline { // readers have reported this since the restore
		status, reason = record.TaskFailed, record.TaskRestored
	}
	for ; task.Staged > task.Pages; task.Staged-- {
		task.Bytes -= t.taskPageSize(task.ID, task.Staged)
		taskPages.drop(t, taskPageKey(t.scope, task.ID, task.Staged))
	}
	task.Status, task.Reason, task.Owner, task.Resumable, task.State = status, reason, record.TaskOwner{}, false, nil
	task.Updated, task.Expires, task.Revision = t.now, t.now.Add(milliseconds(task.Retention)), t.revision
	t.saveTask(old, &task)
}

// PurgeTasks does the housekeeping of tasks. It skips tasks to which a step does not apply.
type PurgeTasks struct {
	Read   []record.TaskID `cbor:"1,keyasint,omitempty"` // clients have received their results
	Expire []record.TaskID `cbor:"2,keyasint,omitempty"` // if they have expired: failed if active, and removed otherwise
	Evict  []record.TaskID `cbor:"3,keyasint,omitempty"` // removed if their results were read

	// The process Lost has failed. Those of its tasks in Release that are resumable wait for their
	// retention period without an owner. The others fail.
	Release []record.TaskID `cbor:"4,keyasint,omitempty"`
	Lost    record.ID       `cbor:"5,keyasint,omitzero"`

	Unsent []record.TaskID `cbor:"6,keyasint,omitempty"` // claims that are removed, because their calls were never sent
}

func (*PurgeTasks) kind() kind { return kindPurgeTasks }

func (c *PurgeTasks) validate() error {
	if max(len(c.Read), len(c.Expire), len(c.Evict), len(c.Release), len(c.Unsent)) > MaxPurgeBatch {
		return fault.New(fault.Invalid, "invalid batch of tasks: each list must have at most %d", MaxPurgeBatch)
	}
	return nil
}

func (c *PurgeTasks) apply(t *tx) Outcome {
	var n Counts
	each := func(ids []record.TaskID, applies func(*record.Task) bool, step func(old *record.Task, task record.Task)) {
		for _, id := range ids {
			if old := t.task(id); old != nil && applies(old) {
				step(old, *old)
				n.Changed++
			} else {
				n.Skipped++
			}
		}
	}
	each(c.Read, func(old *record.Task) bool { return !old.Status.Active() && !old.Read && !old.IsClaim() }, func(old *record.Task, task record.Task) {
		task.Read = true
		t.saveTask(old, &task)
	})
	each(c.Expire, func(old *record.Task) bool { return old.Expires <= t.now }, func(old *record.Task, task record.Task) {
		if old.Status.Active() {
			t.endTask(old, task, record.TaskFailed, record.TaskAbandoned)
		} else {
			t.removeTask(old)
		}
	})
	each(c.Evict, func(old *record.Task) bool { return old.Read }, func(old *record.Task, _ record.Task) { t.removeTask(old) })
	each(c.Unsent, (*record.Task).IsClaim, func(old *record.Task, _ record.Task) { t.removeTask(old) })
	each(c.Release, func(old *record.Task) bool { return !old.Owner.IsZero() && old.Owner.Process == c.Lost }, func(old *record.Task, task record.Task) {
		if !old.Resumable || old.Timeline != t.meta.Timeline {
			t.endTask(old, task, record.TaskFailed, record.TaskNodeLost)
			return
		}
		task.Owner, task.Expires, task.Revision = record.TaskOwner{}, t.now.Add(milliseconds(task.Retention)), t.revision
		t.saveTask(old, &task)
	})
	return acceptCounts(t, n)
}

func (*PurgeTasks) rejections() []rejection { return nil }

func (t *tx) removeTask(old *record.Task) {
	for number := range old.Staged + 1 {
		taskPages.drop(t, taskPageKey(t.scope, old.ID, number))
	}
	t.unbindTask(old)
	t.saveTask(old, nil)
}
