package task

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	pagesAtOnce  = 8       // concurrent commits for one result
	evictAtLeast = 1 << 20 // bytes, so that the next tasks need no eviction
	smallError   = 4 << 10 // bytes; such an error is stored even if the limit for results is lower
)

// End stores the response to the call and ends the Run. If response is nil, or cannot be committed
// before ctx is done, the task is released. End has no effect on a task that has ended or has another
// owner.
func (r *Run) End(ctx context.Context, user record.Principal, response *mcp.Message) {
	if response == nil {
		r.close(true)
		return
	}
	r.watcher.Stop()
	t := r.tasks
	end := &fsm.EndTask{ID: r.id, Owner: t.self.Process, Status: record.TaskFailed, Reason: record.TaskTooLarge}
	var err error
	if size := len(response.Bytes()); size <= t.c.MaxResult || response.Err() != nil && size <= smallError {
		if err = r.store(ctx, user, response, end); fault.Of(err) == fault.TooLarge {
			*end = fsm.EndTask{ID: r.id, Owner: end.Owner, Status: record.TaskFailed, Reason: record.TaskOutOfSpace}
		}
	}
	if end.Reason != "" {
		err = persist(ctx, func() error { return t.commitWithRoom(ctx, user, end, 0) })
	}
	kind := fault.Of(err)
	lost := err != nil && kind != fault.Conflict && kind != fault.Fenced && kind != fault.NotFound
	if err == nil && !r.claim {
		t.events.WithLabelValues(end.Status.String()).Inc()
	} else if lost {
		t.c.Logger.Warn("cannot store the result of a task", "task", r.id.String(), "err", err)
	}
	r.close(lost)
}

// store commits response in pages. It puts the last page in end.
func (r *Run) store(ctx context.Context, user record.Principal, response *mcp.Message, end *fsm.EndTask) (err error) {
	t, pages := r.tasks, slices.Collect(slices.Chunk(response.Bytes(), record.TaskPageBytes))
	end.Reason, end.Pages = "", uint32(len(pages))
	if response.Err() == nil {
		end.Status, end.ToolError = record.TaskCompleted, string(mcp.Field(response.ResultSummary(), "isError")) == "true"
	}
	commit := func(command fsm.Command) error {
		return persist(ctx, func() error { return t.commitWithRoom(ctx, user, command, len(response.Bytes())) })
	}
	var staging errgroup.Group
	staging.SetLimit(pagesAtOnce)
	for i, plain := range pages[:len(pages)-1] {
		staging.Go(func() (err error) {
			page := record.TaskPage{Task: r.id, Number: uint32(i + 1)}
			if page.Sealed, err = t.keys.Seal(record.PurposeTask, r.id.PageBinding(page.Number), plain); err != nil {
				return err
			}
			return commit(&fsm.StageTaskPage{Page: page, Owner: end.Owner})
		})
	}
	if err := staging.Wait(); err != nil {
		return err
	}
	if end.Last, err = t.keys.Seal(record.PurposeTask, r.id.PageBinding(end.Pages), pages[len(pages)-1]); err != nil {
		return err
	}
	return commit(end)
}

// commitWithRoom commits a command that stores size bytes for user. At the storage limit, it removes
// the oldest results that user has read, and tries again.
func (t *Tasks) commitWithRoom(ctx context.Context, user record.Principal, command fsm.Command, size int) error {
	_, err := t.commit(ctx, command)
	if fault.Of(err) != fault.TooLarge {
		return err
	}
	t.evicting.Lock() // the pages of one result must not each evict its whole size
	defer t.evicting.Unlock()
	if _, err = t.commit(ctx, command); fault.Of(err) != fault.TooLarge {
		return err
	}
	t.markRead(ctx)
	var ids []record.TaskID
	_ = t.view(ctx, func(view *fsm.View) error { // on error, less is evicted
		missing := max(int64(size), evictAtLeast)
		for task, err := range view.TasksOfUser(0, user, record.TaskID{}) {
			if err != nil || missing <= 0 {
				return err
			}
			if task.Read {
				ids, missing = append(ids, task.ID), missing-int64(task.Bytes)
			}
		}
		return nil
	})
	if len(ids) == 0 {
		return err
	}
	for batch := range slices.Chunk(ids, fsm.MaxPurgeBatch) {
		if _, err := t.commit(ctx, &fsm.PurgeTasks{Evict: batch}); err != nil {
			return err
		}
	}
	_, err = t.commit(ctx, command)
	return err
}

func (t *Tasks) view(ctx context.Context, f func(*fsm.View) error) error {
	view, _, err := t.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	return f(view)
}

func (t *Tasks) page(view *fsm.View, id record.TaskID, number uint32) ([]byte, error) {
	page, err := view.TaskPage(0, id, number)
	if err != nil {
		return nil, err
	}
	return t.keys.Open(record.PurposeTask, id.PageBinding(number), page.Sealed)
}

// Response returns the response of a task that has ended, and marks it as read. requestID identifies
// the client's request in errors.
func (t *Tasks) Response(ctx context.Context, task *Task, requestID string) (*mcp.Message, error) {
	var text []byte
	err := t.view(ctx, func(view *fsm.View) error {
		for number := range task.Pages {
			page, err := t.page(view, task.ID, number+1)
			if err != nil {
				return err
			}
			text = append(slices.Grow(text, int(task.Bytes)-len(text)), page...)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if !task.Read && !task.IsClaim() {
		t.mu.Lock()
		if len(t.read) < maxQueued {
			t.read[task.ID] = true
		}
		t.mu.Unlock()
	}
	if text == nil {
		return mcp.Failed(mcp.NumberID(0), mcp.FromFault(task.failure(), requestID)), nil
	}
	if task.IsClaim() {
		return parseClaimResponse(text)
	}
	return mcp.Parse(text, mcp.FromUpstream)
}

// parseClaimResponse parses a response whose ID lists credentials, and so can exceed mcp.MaxID.
func parseClaimResponse(text []byte) (*mcp.Message, error) {
	id := mcp.ID(mcp.Field(text, "id"))
	m, err := mcp.Parse(mcp.WithField(text, []byte("0"), "id"), mcp.FromUpstream)
	if err != nil {
		return nil, err
	}
	return m.WithID(id), nil
}

// failure returns the error of a task that has ended without a response.
func (t *Task) failure() *fault.Error {
	const check = "check whether it took effect before you retry"
	switch t.Reason {
	case record.TaskNodeLost:
		return fault.New(fault.OutcomeUnknown, "the node that ran the task was lost; the tool may have run: %w", mcp.ErrNodeLost).WithHint(check)
	case record.TaskAbandoned:
		return fault.New(fault.OutcomeUnknown, "the task did not finish before its deadline, or was not polled in time; the tool may have run").WithHint(check)
	case record.TaskRestored:
		return fault.New(fault.OutcomeUnknown, "the gateway was restored from a backup; the tool may have run").WithHint(check)
	case record.TaskTooLarge:
		return fault.New(fault.TooLarge, "the tool ran, but its result exceeds the size limit for tasks (mcp.tasks.max_result)").WithHint("request less data")
	case record.TaskOutOfSpace:
		return fault.New(fault.TooLarge, "the tool ran, but the gateway has no space for its result").WithHint("fetch the results of your earlier tasks, which frees their space")
	case record.TaskRevoked:
		return fault.New(fault.Conflict, "the task was canceled, because your access, its server or your account there was removed; the tool may have run").WithHint(check)
	case record.TaskByAdmin:
		return fault.New(fault.Conflict, "an administrator canceled the task; the tool may have run").WithHint(check)
	default:
		return fault.New(fault.Conflict, "the task was canceled; the tool may have run").WithHint(check)
	}
}
