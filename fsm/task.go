package fsm

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// Limits on tasks. The byte limits apply to requests, states and results, plus taskOverhead for each
// task.
const (
	MaxActiveTasks     = 100_000
	MaxUserActiveTasks = 256
	MaxTaskBytes       = 1 << 30
	MaxUserTaskBytes   = 64 << 20

	taskOverhead = 256
)

var (
	tasks = table[record.Task]{
		key: func(scope record.Scope, t *record.Task) []byte { return taskKey(scope, t.ID) },
		indexes: func(scope record.Scope, t *record.Task) [][]byte {
			return [][]byte{
				append(taskUserKey(scope, t.Principal), t.ID[:]...),
				append(taskOwnerKey(scope, t.Owner.Process), t.ID[:]...),
				append(binary.BigEndian.AppendUint64(tableTaskByExpiry.key(scope), uint64(t.Expires)), t.ID[:]...),
			}
		},
		redact: func(t *record.Task) string {
			t.State = nil
			return t.Resource().String()
		},
	}
	taskPages = table[record.TaskPage]{
		key: func(scope record.Scope, p *record.TaskPage) []byte { return taskPageKey(scope, p.Task, p.Number) },
	}
)

func taskKey(scope record.Scope, id record.TaskID) []byte {
	return append(tableTask.key(scope), id[:]...)
}

func taskPageKey(scope record.Scope, id record.TaskID, number uint32) []byte {
	return binary.BigEndian.AppendUint32(append(tableTaskPage.key(scope), id[:]...), number)
}

func taskUserKey(scope record.Scope, p record.Principal) []byte {
	return textIndex(tableTaskByUser, scope, "", p.Issuer, p.Subject)
}

func taskOwnerKey(scope record.Scope, process record.ID) []byte {
	return append(tableTaskByOwner.key(scope), process[:]...)
}

// TaskKey returns the Change.Key of a task.
func TaskKey(id record.TaskID) string { return string(id[:]) }

// A taskUsage is what tasks count against the limits.
type taskUsage struct{ active, bytes uint64 }

func usageOfTask(t *record.Task) (u taskUsage) {
	if t == nil {
		return u
	}
	if u.bytes = t.Bytes + uint64(len(t.State)) + taskOverhead; t.Status.Active() {
		u.active = 1
	}
	return u
}

// taskCountKeys returns the keys of the counters of a user, or of all users for the zero principal.
func taskCountKeys(scope record.Scope, user record.Principal) (active, bytes []byte) {
	return tableTaskCount.textKey(scope, "a"+UserKey(user)), tableTaskCount.textKey(scope, "b"+UserKey(user))
}

// taskQuota checks that user's tasks can grow by more. count returns the value of a counter.
func taskQuota(scope record.Scope, user record.Principal, more taskUsage, count func(key []byte) uint64) (Outcome, bool) {
	userActive, userBytes := taskCountKeys(scope, user)
	allActive, allBytes := taskCountKeys(scope, record.Principal{})
	switch {
	case count(userActive)+more.active > MaxUserActiveTasks:
		return reject(fault.Quota, "you have reached the limit of %d active tasks", MaxUserActiveTasks), false
	case count(allActive)+more.active > MaxActiveTasks:
		return reject(fault.Quota, "the gateway has reached the limit of %d active tasks", MaxActiveTasks), false
	case count(userBytes)+more.bytes > MaxUserTaskBytes:
		return reject(fault.TooLarge, "your tasks have reached the storage limit of %d MiB", MaxUserTaskBytes>>20), false
	case count(allBytes)+more.bytes > MaxTaskBytes:
		return reject(fault.TooLarge, "the gateway's tasks have reached the storage limit of %d MiB", MaxTaskBytes>>20), false
	}
	return Outcome{}, true
}

func (t *tx) task(id record.TaskID) *record.Task { return tasks.get(t, taskKey(t.scope, id)) }

// saveTask replaces old with next, and maintains the counters. One of them can be nil.
func (t *tx) saveTask(old, next *record.Task) {
	before, after := usageOfTask(old), usageOfTask(next)
	for _, user := range []record.Principal{cmp.Or(old, next).Principal, {}} {
		active, bytes := taskCountKeys(t.scope, user)
		t.setCount(active, t.count(active)+after.active-before.active)
		t.setCount(bytes, t.count(bytes)+after.bytes-before.bytes)
	}
	if next == nil {
		tasks.remove(t, old)
	} else {
		tasks.put(t, old, next)
	}
}

// Task returns the task with the given ID.
func (v *View) Task(scope record.Scope, id record.TaskID) (record.Task, error) {
	return viewRecord[record.Task](v, "task "+id.String(), taskKey(scope, id))
}

// Tasks lists the tasks whose IDs are greater than behind, oldest first.
func (v *View) Tasks(scope record.Scope, behind record.TaskID) iter.Seq2[record.Task, error] {
	return viewRecords[record.Task](v, after(taskKey(scope, behind)), prefixEnd(tableTask.key(scope)))
}

// TasksOfUser is like Tasks, but lists only those of one principal.
func (v *View) TasksOfUser(scope record.Scope, user record.Principal, behind record.TaskID) iter.Seq2[record.Task, error] {
	prefix := taskUserKey(scope, user)
	return v.indexedTasks(scope, after(append(slices.Clip(prefix), behind[:]...)), prefixEnd(prefix))
}

// TasksOfOwner lists the tasks that a process owns.
func (v *View) TasksOfOwner(scope record.Scope, process record.ID) iter.Seq2[record.Task, error] {
	return v.indexedTasks(scope, taskOwnerKey(scope, process), prefixEnd(taskOwnerKey(scope, process)))
}

// TasksByExpiry lists all tasks in the order in which they expire.
func (v *View) TasksByExpiry(scope record.Scope) iter.Seq2[record.Task, error] {
	return v.indexedTasks(scope, tableTaskByExpiry.key(scope), prefixEnd(tableTaskByExpiry.key(scope)))
}

// TaskOwners returns the processes that own a task. It reads one task of each.
func (v *View) TaskOwners(scope record.Scope) (owners []record.TaskOwner, err error) {
	var last record.TaskOwner
	for found := true; found; {
		found = false
		for t, err := range v.indexedTasks(scope, prefixEnd(taskOwnerKey(scope, last.Process)), prefixEnd(tableTaskByOwner.key(scope))) {
			if err != nil {
				return nil, err
			}
			owners, last, found = append(owners, t.Owner), t.Owner, true
			break
		}
	}
	return owners, nil
}

// indexedTasks lists the tasks of a range of index keys, which end in a task's ID.
func (v *View) indexedTasks(scope record.Scope, lower, upper []byte) iter.Seq2[record.Task, error] {
	return func(yield func(record.Task, error) bool) {
		for entry, err := range v.scan(lower, upper) {
			var t record.Task
			if err == nil {
				t, err = v.Task(scope, record.TaskID(entry.key[len(entry.key)-len(t.ID):]))
			}
			if !yield(t, err) || err != nil {
				return
			}
		}
	}
}

// TaskPage returns a page of a task.
func (v *View) TaskPage(scope record.Scope, id record.TaskID, number uint32) (record.TaskPage, error) {
	return viewRecord[record.TaskPage](v, "page of task "+id.String(), taskPageKey(scope, id, number))
}

// TaskPages lists the pages of all tasks.
func (v *View) TaskPages(scope record.Scope) iter.Seq2[record.TaskPage, error] {
	lower, upper := page(tableTaskPage.key(scope), "")
	return viewRecords[record.TaskPage](v, lower, upper)
}

// TaskUsage returns the number of active tasks, and the bytes that all tasks count against the limit.
func (v *View) TaskUsage(scope record.Scope) (active, bytes uint64, err error) {
	activeKey, bytesKey := taskCountKeys(scope, record.Principal{})
	if active, err = v.count(activeKey); err == nil {
		bytes, err = v.count(bytesKey)
	}
	return active, bytes, err
}
