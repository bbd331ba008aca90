package task

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A server that numbers its tasks reuses their IDs after a restart, so an ID can come to name another
// user's task. A Follower recognizes such a task by its creation time, if the transport cannot observe the restart.

// createdPrecision is the coarsest precision of createdAt. A server can also read its clock twice, for
// the response and for the task that it stores.
const createdPrecision = time.Second

var errReused = unusable("its ID now names another task, so the upstream has probably restarted")

// createdAt returns the creation time of a described task in Unix milliseconds, or 0 if it has none.
func createdAt(description []byte) int64 {
	text, _ := mcp.Text(mcp.Field(description, "createdAt"))
	if t, err := time.Parse(time.RFC3339, text); err == nil { // a time without a zone is ambiguous
		return t.UnixMilli()
	}
	return 0
}

// identifiable reports whether describe can recognize another task.
func (f *Follower) identifiable() bool { return f.Created != 0 && !f.createdVaries.Load() }

// mayBeReused reports whether a request with the ID could affect another task.
func (f *Follower) mayBeReused() bool { return f.createdChanged.Load() && f.identifiable() }

// describe returns the task's current description, or errReused.
func (f *Follower) describe(ctx context.Context) ([]byte, error) {
	description, err := f.get(ctx)
	created := createdAt(description)
	if err != nil || !f.identifiable() || created == 0 || max(created-f.Created, f.Created-created) <= createdPrecision.Milliseconds() {
		return description, err
	}
	f.createdChanged.Store(true)
	// Some servers state the current time in every response. Another task's time stays the same.
	_ = wait.Sleep(ctx, createdPrecision)
	if description, err = f.get(ctx); err != nil {
		return nil, err
	}
	if createdAt(description) == created {
		return nil, errReused
	}
	f.createdVaries.Store(true)
	return description, nil
}

func (f *Follower) get(ctx context.Context) ([]byte, error) {
	answer, err := f.retry(ctx, f.request(mcp.TasksGet), nil)
	if err != nil {
		return nil, err
	}
	if f.polled.Store(true); answer.Err() != nil {
		return nil, unusable("tasks/get failed with error %d", answer.Err().Code) // guardrails have not seen its text
	}
	return answer.Result(), nil
}
