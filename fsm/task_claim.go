package fsm

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A task with bindings is the claim of a call under the guardrail action once. Each binding belongs to one
// claim, from its creation until its retention has passed.

var taskBindings = table[record.TaskBinding]{
	key: func(scope record.Scope, b *record.TaskBinding) []byte { return taskBindingKey(scope, b.Binding) },
}

func taskBindingKey(scope record.Scope, binding record.ID) []byte {
	return append(tableTaskByBinding.key(scope), binding[:]...)
}

// TaskWith returns the ID of the latest claim with the given binding.
func (v *View) TaskWith(scope record.Scope, binding record.ID) (record.TaskID, error) {
	b, err := viewRecord[record.TaskBinding](v, "claim", taskBindingKey(scope, binding))
	return b.Task, err
}

func (t *tx) taskWith(binding record.ID) *record.Task {
	if b := taskBindings.get(t, taskBindingKey(t.scope, binding)); b != nil {
		return t.task(b.Task)
	}
	return nil
}

// checkUnclaimed checks that no identical call holds a binding of task.
func (t *tx) checkUnclaimed(task *record.Task) (Outcome, bool) {
	for _, binding := range task.Bindings {
		if earlier := t.taskWith(binding); earlier != nil && earlier.HoldsAt(t.now) {
			return reject(fault.Conflict, "an identical call has the claim %v", earlier.ID), false
		}
	}
	return Outcome{}, true
}

// bindTask points the bindings of task at it, unless a newer claim has them.
func (t *tx) bindTask(task *record.Task) {
	for _, binding := range task.Bindings {
		if other := t.taskWith(binding); other == nil || other.Created <= task.Created {
			taskBindings.put(t, nil, &record.TaskBinding{Binding: binding, Task: task.ID})
		}
	}
}

func (t *tx) unbindTask(task *record.Task) {
	for _, binding := range task.Bindings {
		if b := taskBindings.get(t, taskBindingKey(t.scope, binding)); b != nil && b.Task == task.ID {
			taskBindings.remove(t, b)
		}
	}
}

// hasRoomForClaimResult reports whether size more bytes stay within half of the storage limits. The
// other half is reserved, so that stored results cannot prevent new claims and tasks.
func (t *tx) hasRoomForClaimResult(user record.Principal, size uint64) bool {
	_, userBytes := taskCountKeys(t.scope, user)
	_, allBytes := taskCountKeys(t.scope, record.Principal{})
	return t.count(userBytes)+size <= MaxUserTaskBytes/2 && t.count(allBytes)+size <= MaxTaskBytes/2
}

// mergeClaim carries a claim forward without its pages, so that a repeat learns that the call may have
// run. It lists one difference for each tool.
func mergeClaim(m *merging, own, later *record.Task) {
	if own != nil || !later.HoldsAt(m.t.now) {
		return
	}
	m.id = record.ObjectID{Kind: "calls", Name: "of " + later.Resource().String()}
	m.preserve(Carried, "were sent under the guardrail action once", func() error {
		claim := record.Task{
			ID: later.ID, Principal: later.Principal, Server: later.Server, Tool: later.Tool, Bindings: later.Bindings, Retention: later.Retention,
			Status: record.TaskFailed, Reason: record.TaskRestored, Timeline: later.Timeline, Created: later.Created, Updated: later.Updated, Expires: later.Expires,
		}
		if later.Status.Active() {
			claim.Expires = max(m.t.now, later.Updated).Add(milliseconds(claim.Retention))
		}
		m.t.saveTask(nil, &claim)
		m.t.bindTask(&claim)
		return nil
	})
}
