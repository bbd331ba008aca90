package sessions

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/calls/task"
)

func (h *Handlers) tasks(ctx context.Context, c *operation.Call, r *adminapi.TasksRequest) (none adminapi.Page[adminapi.Task], info adminapi.Info, err error) {
	statuses, err := taskStatuses(r.Status)
	if err != nil {
		return none, info, err
	}
	var behind record.TaskID
	if r.After != "" {
		if behind, err = record.ParseTaskID(r.After); err != nil {
			return none, info, operation.WithField("after", err)
		}
	}
	name, err := h.Names.SessionUser(ctx, c, r.User)
	if err != nil {
		return none, info, err
	}
	user, err := parseUserFilter(name)
	if err != nil {
		return none, info, err
	}
	matching := func(view *fsm.View) iter.Seq2[record.Task, error] {
		stored := view.Tasks(0, behind)
		if user != nil {
			stored = view.TasksOfUser(0, *user, behind)
		}
		return func(yield func(record.Task, error) bool) {
			for t, err := range stored {
				FailIfRestored(view, &t)
				if err == nil {
					err = ctx.Err()
				}
				if (err != nil || !t.IsClaim() && slices.Contains(statuses, t.Status) && (r.Server == "" || t.Server == r.Server)) && !yield(t, err) {
					return
				}
			}
		}
	}
	return operation.List(ctx, c, r.ReadOptions, r.Limit, matching, operation.Listing[record.Task, adminapi.Task]{
		Size: func(t *record.Task) int { return 2048 + 2*len(t.Tool) },
		Show: h.describeTask,
		On:   (*record.Task).Resource,
		Key:  func(t *record.Task) string { return t.ID.String() },
	})
}

func (h *Handlers) describeTask(t *record.Task) adminapi.Task {
	shown := adminapi.TaskOf(t)
	if id := task.AwaitedApproval(t, h.Keys.Open); id != 0 {
		shown.Approval = id.String()
	}
	return shown
}

// taskStatuses returns the statuses that a filter selects.
func taskStatuses(filter string) (selected []record.TaskStatus, err error) {
	names := []string{adminapi.TasksActive}
	for s := record.TaskWorking; s <= record.TaskCanceled; s++ {
		if filter == "" || filter == s.String() || filter == adminapi.TasksActive && s.Active() {
			selected = append(selected, s)
		}
		names = append(names, s.String())
	}
	if selected == nil {
		err = fault.InvalidValue("status", "%.40q: must be one of %s", filter, strings.Join(names, ", "))
	}
	return selected, err
}

// FailIfRestored marks t as failed if it was active when the cluster was restored, and reports whether
// it did so. The stored record changes later.
func FailIfRestored(view *fsm.View, t *record.Task) bool {
	restored := t.Status.Active() && t.Timeline != view.Meta().Timeline
	if restored {
		t.Status, t.Reason, t.Owner = record.TaskFailed, record.TaskRestored, record.TaskOwner{}
	}
	return restored
}

// taskFor returns the task with the given ID if the caller is allowed the operation on it. A caller
// who is not allowed cannot tell whether it exists.
func taskFor(ctx context.Context, c *operation.Call, text string, o adminapi.ReadOptions) (t record.Task, restored bool, info adminapi.Info, err error) {
	id, err := record.ParseTaskID(text)
	if err != nil {
		return t, false, info, err
	}
	view, info, err := c.View(ctx, o, adminapi.Linearizable)
	if err != nil {
		return t, false, info, err
	}
	defer view.Close()
	if t, err = view.Task(0, id); fault.Of(err) == fault.NotFound || err == nil && (t.IsClaim() || !c.CanSee(t.Resource())) {
		return record.Task{}, false, info, fault.New(fault.NotFound, "task %v not found", id).WithHint("to see the tasks of your tools, run: mcpraft tasks ls --all")
	}
	restored = FailIfRestored(view, &t)
	return t, restored, info, err
}

func (h *Handlers) task(ctx context.Context, c *operation.Call, r *adminapi.TaskRequest) (adminapi.Task, adminapi.Info, error) {
	t, _, info, err := taskFor(ctx, c, r.ID, r.ReadOptions)
	return h.describeTask(&t), info, err
}

// cancelTask leaves the rejection of an ended task to the state machine, so that a retry with an
// idempotency key receives the first response.
func cancelTask(ctx context.Context, c *operation.Call, r *adminapi.CancelTaskRequest) (none adminapi.Receipt, info adminapi.Info, err error) {
	if err := operation.RejectOptions(r.WriteOptions, true, false, "the API does not show the revision of a task"); err != nil {
		return none, info, err
	}
	t, restored, info, err := taskFor(ctx, c, r.ID, adminapi.ReadOptions{})
	if err != nil {
		return none, info, err
	}
	if restored {
		return none, info, fault.New(fault.Conflict, "cannot cancel task %v: it failed when the cluster was restored", t.ID)
	}
	receipt, info, err := c.WriteUnversioned(ctx, r.WriteOptions, r, &fsm.EndTask{ID: t.ID, Status: record.TaskCanceled, Reason: record.TaskByAdmin})
	c.Audited = err == nil // EndTask writes the event for this reason
	return receipt, info, err
}
