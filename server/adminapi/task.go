package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// A Task is a tool call whose client polls for the result. The API never returns its arguments, its
// input requests or its result.
type Task struct {
	ID     string `json:"id"`
	Status string `json:"status" enum:"working,input_required,completed,failed,cancelled"` // working, input_required, completed, failed or cancelled

	// Why the gateway ended the task: `node_lost`, `abandoned`, `restored`, `too_large`, `out_of_space`, `revoked`
	// or `administrator`. Later releases can add reasons.
	Reason string `json:"reason,omitempty"`

	ToolError bool      `json:"tool_error,omitzero"` // the result has isError
	User      Principal `json:"user"`

	// The upstream or virtual server at which the task was created. Absent for `/mcp`.
	Endpoint string `json:"endpoint,omitempty"`

	Server string `json:"server"`
	Tool   string `json:"tool"` // name at the upstream

	// The node that waits for the server's response. Absent while the task waits for a person or for the client's
	// next poll, and after it has ended.
	OwnerNode string `json:"owner_node,omitempty"`

	Approval string `json:"approval,omitempty"` // ID of the approval that the call needs before it is sent
	Bytes    uint64 `json:"bytes"`              // stored size of the request and the result
	Created  Time   `json:"created,omitzero" clock:"log"`
	Updated  Time   `json:"updated,omitzero" clock:"log"`
	Expires  Time   `json:"expires,omitzero" clock:"log"` // an active task fails at this time, and an ended task is removed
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

	// Return only the tasks with this status. `active` selects those that have not ended.
	Status string `cbor:"10,keyasint,omitempty" query:"status" enum:"active,working,input_required,completed,failed,cancelled"`

	Server string `cbor:"11,keyasint,omitempty" query:"server"` // return only the tasks of this upstream

	// Return only the tasks of this user, as `ISSUER#SUBJECT` or `token/NAME`.
	User string `cbor:"12,keyasint,omitempty" query:"user"`

	After string `cbor:"13,keyasint,omitempty" query:"after"`                                             // pass `next` from the previous page
	Limit uint64 `cbor:"14,keyasint,omitempty" query:"limit" schema:"minimum=1 maximum=1000 default=100"` // 1 to 1000; 0 means 100
}

// TaskRequest reads one task.
type TaskRequest struct {
	ReadOptions
	ID string `cbor:"10,keyasint" path:"id" schema:"pattern=^t-[0-9a-f]{32}$"`
}

// CancelTaskRequest cancels an active task.
type CancelTaskRequest struct {
	WriteOptions
	ID string `cbor:"10,keyasint" path:"id" schema:"pattern=^t-[0-9a-f]{32}$"`
}

func (*TasksRequest) About() Resource        { return some(record.PatternTool) }
func (r *TaskRequest) About() Resource       { return toolCall(r.ID) }
func (r *CancelTaskRequest) About() Resource { return toolCall(r.ID) }
