package adminapi

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Task is a tool call whose client polls for the result. The API never returns its arguments, its
// input requests or its result.
type Task struct {
	ID        string    `json:"id"`
	Status    string    `json:"status"`              // working, input_required, completed, failed or cancelled
	Reason    string    `json:"reason,omitempty"`    // why the gateway ended it, such as node_lost
	ToolError bool      `json:"tool_error,omitzero"` // the result has isError
	User      Principal `json:"user"`
	Endpoint  string    `json:"endpoint,omitempty"` // "" for the aggregate endpoint
	Server    string    `json:"server"`
	Tool      string    `json:"tool"`                 // name at the upstream
	OwnerNode string    `json:"owner_node,omitempty"` // "" while it waits for a person or a poll, and after it has ended
	Approval  string    `json:"approval,omitempty"`   // ID of the approval that the call needs before it is sent
	Bytes     uint64    `json:"bytes"`                // stored size of the request and the result
	Created   Time      `json:"created,omitzero"`
	Updated   Time      `json:"updated,omitzero"`
	Expires   Time      `json:"expires,omitzero"` // an active task fails then, and an ended task is removed
}

// TaskOf converts a record.
func TaskOf(t *record.Task) Task {
	return Task{
		ID: t.ID.String(), Status: t.Status.String(), Reason: t.Reason, ToolError: t.ToolError, User: Principal(t.Principal),
		Endpoint: t.Endpoint, Server: t.Server, Tool: t.Tool, OwnerNode: t.Owner.Node, Bytes: t.Bytes,
		Created: TimeAt(t.Created), Updated: TimeAt(t.Updated), Expires: TimeAt(t.Expires),
	}
}

// TasksActive is the value of TasksRequest.Status that selects the tasks that have not ended.
const TasksActive = "active"

// TasksRequest lists the tasks of the tools on which the caller has the permission, oldest first.
// An empty filter matches all tasks.
type TasksRequest struct {
	ReadOptions
	Status string `cbor:"10,keyasint,omitempty" query:"status"` // a status, or TasksActive
	Server string `cbor:"11,keyasint,omitempty" query:"server"` // alias of an upstream
	User   string `cbor:"12,keyasint,omitempty" query:"user"`   // ISSUER#SUBJECT or token/NAME
	After  string `cbor:"13,keyasint,omitempty" query:"after"`
	Limit  uint64 `cbor:"14,keyasint,omitempty" query:"limit"` // 1 to 1000; 0 means 100
}

// TaskRequest reads one task.
type TaskRequest struct {
	ReadOptions
	ID string `cbor:"10,keyasint" path:"id"`
}

// CancelTaskRequest cancels an active task.
type CancelTaskRequest struct {
	WriteOptions
	ID string `cbor:"10,keyasint" path:"id"`
}

func (*TasksRequest) op() Op      { return OpTasks }
func (*TaskRequest) op() Op       { return OpTask }
func (*CancelTaskRequest) op() Op { return OpCancelTask }

func (*TasksRequest) About() Resource        { return some(record.PatternTool) }
func (r *TaskRequest) About() Resource       { return toolCall(r.ID) }
func (r *CancelTaskRequest) About() Resource { return toolCall(r.ID) }

// Tasks lists tasks.
func (c *Client) Tasks(ctx context.Context, r *TasksRequest) (Page[Task], Info, error) {
	return call[Page[Task]](ctx, c, r)
}

// Task returns one task.
func (c *Client) Task(ctx context.Context, r *TaskRequest) (Task, Info, error) {
	return call[Task](ctx, c, r)
}

// CancelTask cancels an active task. Its owner then cancels the call at the upstream.
func (c *Client) CancelTask(ctx context.Context, r *CancelTaskRequest) (Receipt, Info, error) {
	return call[Receipt](ctx, c, r)
}
