package task

import (
	"fmt"
	"strconv"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// The bounds of the suggested polling interval, which is a tenth of the task's age.
const (
	minPollInterval = 500 * time.Millisecond
	maxPollInterval = 5 * time.Second
)

const timeLayout = "2006-01-02T15:04:05.000Z"

// Describe returns the task object of the tasks extension if modern is set, and that of protocol
// version 2025-11-25 otherwise. It contains no result and no input requests.
func (t *Task) Describe(modern bool) []byte {
	status, message, ttl := t.Status, t.State.Message, "null"
	if !status.Active() {
		ttl = strconv.FormatInt(t.Expires.Sub(t.Created).Milliseconds(), 10)
	}
	switch {
	case t.Reason != "":
		message = t.failure().Message
	case modern:
	case t.ToolError || status == record.TaskFailed:
		status, message = record.TaskFailed, "the call failed; tasks/result returns the error"
	}
	poll := min(max(time.Since(t.Offsets.Date(t.Created).Time())/10, minPollInterval), maxPollInterval)
	suffix := ""
	if modern {
		suffix = "Ms"
	}
	object := fmt.Appendf(nil, `{"taskId":"%v","status":"%v","createdAt":"%s","lastUpdatedAt":"%s","ttl%s":%s,"pollInterval%[5]s":%[7]d}`,
		t.ID, status, t.Offsets.Date(t.Created).Time().UTC().Format(timeLayout), t.Offsets.Date(t.Updated).Time().UTC().Format(timeLayout), suffix, ttl, poll.Milliseconds())
	if message != "" {
		object = mcp.WithField(object, mcp.Quote(message), "statusMessage")
	}
	return object
}

// Handle returns the result with which a tools/call request returns t.
func (t *Task) Handle(modern bool) []byte {
	if modern {
		return mcp.WithField(t.Describe(true), mcp.Quote(mcp.ResultTask), "resultType")
	}
	return mcp.WithField(nil, t.Describe(false), "task")
}

// Related marks params or a result as belonging to a task, as protocol version 2025-11-25 requires.
func Related(object []byte, id string) []byte {
	return mcp.WithField(object, mcp.WithField(nil, mcp.Quote(id), "taskId"), "_meta", mcp.MetaRelatedTask)
}

// Unrelated removes the mark that Related adds, and _meta if nothing else remains in it.
func Unrelated(object []byte) []byte {
	if mcp.Meta(object, mcp.MetaRelatedTask) == nil {
		return object
	}
	if object = mcp.WithoutField(object, "_meta", mcp.MetaRelatedTask); string(mcp.Field(object, "_meta")) == "{}" {
		return mcp.WithoutField(object, "_meta")
	}
	return object
}
