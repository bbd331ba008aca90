package record

import (
	"fmt"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Limits on the parts of a task. The sizes are those of the plaintext.
const (
	TaskPageBytes = 128 << 10
	MaxTaskResult = 16 << 20
	MaxTaskPages  = MaxTaskResult / TaskPageBytes
	MaxTaskState  = 192 << 10

	// MaxTaskPeriod limits how long a task can wait, run without a new owner, or be retained. It covers
	// the longest wait for an approval and its use.
	MaxTaskPeriod = 2*MaxApprovalPeriod + time.Hour

	maxTaskBindings = 32 // one for each key of the ring

	sealBytes = 1024 // leaves room for the seal
)

// A TaskID identifies a task. It starts with the time of creation, so IDs sort by age. Its text form
// is "t-" and 32 hexadecimal digits.
type TaskID ID

func (id TaskID) String() string { return "t-" + ID(id).String() }

// MarshalText returns the text form of id.
func (id TaskID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText parses the text form of a TaskID.
func (id *TaskID) UnmarshalText(text []byte) (err error) {
	*id, err = ParseTaskID(string(text))
	return err
}

// UnmarshalCBOR rejects a byte string of another length.
func (id *TaskID) UnmarshalCBOR(data []byte) error { return DecodeFixed(id[:], data) }

// ParseTaskID parses the text form of a TaskID.
func ParseTaskID(text string) (TaskID, error) {
	if id, err := ParseID(strings.TrimPrefix(text, "t-")); err == nil && !id.IsZero() && TaskID(id).String() == text {
		return TaskID(id), nil
	}
	return TaskID{}, fault.New(fault.Invalid, "invalid task ID %.40q: must be t- followed by 32 hexadecimal digits", text).WithHint("to see the IDs, run: mcpraft tasks ls")
}

// A TaskStatus is a stage in the life of a Task. The first two alternate, and the others are final.
type TaskStatus uint8

// The statuses of a Task. The numbers are stored.
const (
	TaskWorking TaskStatus = iota + 1
	TaskInputRequired
	TaskCompleted // the tool returned a result, which can be a tool error
	TaskFailed    // the call ended with a JSON-RPC error
	TaskCanceled
)

var taskStatuses = [...]string{"unknown", "working", "input_required", "completed", "failed", "cancelled"}

// String returns the name of s in MCP.
func (s TaskStatus) String() string {
	if s > TaskCanceled {
		s = 0
	}
	return taskStatuses[s]
}

// Active reports whether a task with status s has not ended.
func (s TaskStatus) Active() bool { return s == TaskWorking || s == TaskInputRequired }

// The reasons why the gateway ends a task without a response from the tool. They are stored.
const (
	TaskNodeLost   = "node_lost"     // its owner failed, and no other node can continue the call
	TaskAbandoned  = "abandoned"     // it reached its deadline
	TaskRestored   = "restored"      // the cluster was restored from a backup
	TaskTooLarge   = "too_large"     // its result exceeds the size limit
	TaskOutOfSpace = "out_of_space"  // its result exceeds a storage quota
	TaskByAdmin    = "administrator" // an administrator canceled it
	TaskRevoked    = "revoked"       // its user, permission, server or account is gone
)

// A TaskOwner is the process that waits for the upstream's response to a task. A task has no owner
// while it waits for a person or for its next poll, and after it has ended.
type TaskOwner struct {
	Node    string `cbor:"1,keyasint,omitempty" merge:"merged"`
	Process ID     `cbor:"2,keyasint,omitzero" merge:"merged"`
}

// IsZero reports whether o stands for no owner.
func (o TaskOwner) IsZero() bool { return o == TaskOwner{} }

// Validate reports every error in o.
func (o TaskOwner) Validate() error {
	p := problems{noun: "task owner"}
	if !o.IsZero() {
		if p.name("node", o.Node, MaxName); o.Process.IsZero() {
			p.missing("process")
		}
	}
	return p.err()
}

// A Task is a tool call whose client polls for the result. Its request and its result are stored as
// TaskPages.
type Task struct {
	ID        TaskID    `cbor:"1,keyasint" merge:"merged"`
	Principal Principal `cbor:"2,keyasint" merge:"merged"`
	Endpoint  string    `cbor:"3,keyasint,omitempty" merge:"merged"` // where it was created; "" for the aggregate endpoint
	Server    string    `cbor:"4,keyasint" merge:"merged"`
	Tool      string    `cbor:"5,keyasint" merge:"merged"` // as the upstream names it
	Retention uint64    `cbor:"6,keyasint" merge:"merged"` // in ms after it has ended

	Status    TaskStatus `cbor:"7,keyasint" merge:"merged"`
	Owner     TaskOwner  `cbor:"8,keyasint,omitzero" merge:"merged"`
	Resumable bool       `cbor:"9,keyasint,omitempty" merge:"merged"`  // another process can continue it from State
	State     []byte     `cbor:"10,keyasint,omitempty" merge:"merged"` // sealed; see docs/format/tasks.md

	// The other fields are set when applied.
	Timeline  Timeline `cbor:"11,keyasint,omitzero" merge:"merged"`
	Created   LogTime  `cbor:"12,keyasint,omitempty" merge:"merged"`
	Updated   LogTime  `cbor:"13,keyasint,omitempty" merge:"merged"`
	Expires   LogTime  `cbor:"14,keyasint,omitempty" merge:"merged"` // an active task fails then, and an ended task is removed
	Revision  uint64   `cbor:"15,keyasint,omitempty" merge:"merged"`
	Staged    uint32   `cbor:"16,keyasint,omitempty" merge:"merged"` // highest page number
	Pages     uint32   `cbor:"17,keyasint,omitempty" merge:"merged"` // the result is on pages 1 to Pages
	Bytes     uint64   `cbor:"18,keyasint,omitempty" merge:"merged"` // of all pages
	ToolError bool     `cbor:"19,keyasint,omitempty" merge:"merged"` // the result has isError
	Reason    string   `cbor:"20,keyasint,omitempty" merge:"merged"` // such as TaskNodeLost
	Read      bool     `cbor:"21,keyasint,omitempty" merge:"merged"` // a client has received the result

	// Bindings are keyed hashes of a call under the guardrail action once. The task is then the claim of
	// that call, and identical calls read its result.
	Bindings []ID `cbor:"22,keyasint,omitempty" merge:"merged"`
}

// A TaskBinding leads from a binding to the latest task that has it.
type TaskBinding struct {
	Binding ID     `cbor:"1,keyasint"`
	Task    TaskID `cbor:"2,keyasint"`
}

// IsClaim reports whether t is the claim of a call, which no client polls.
func (t *Task) IsClaim() bool { return len(t.Bindings) > 0 }

// HoldsAt reports whether the claim t stops identical calls at the given time.
func (t *Task) HoldsAt(now LogTime) bool { return t.Status.Active() || now < t.Expires }

// Resource returns the pattern on which administrators need their permissions.
func (t *Task) Resource() Pattern { return Pattern{What: PatternTool, Server: t.Server, Name: t.Tool} }

// Validate reports every error in t.
func (t *Task) Validate() error {
	p := problems{noun: "task"}
	if t.ID == (TaskID{}) {
		p.missing("id")
	}
	p.principal("principal", t.Principal)
	p.text("endpoint", t.Endpoint, MaxAlias, false)
	p.text("server", t.Server, MaxAlias, true)
	p.text("tool", t.Tool, MaxItemName, true)
	p.atMost("bindings", len(t.Bindings), maxTaskBindings)
	if err := p.err(); err != nil {
		return err
	}
	if err := ValidTaskPeriod(t.Retention); err != nil {
		return err
	}
	if err := ValidTaskState(t.State); err != nil {
		return err
	}
	return t.Owner.Validate()
}

// ValidTaskPeriod checks a period in milliseconds.
func ValidTaskPeriod(ms uint64) error {
	if ms == 0 || ms > uint64(MaxTaskPeriod.Milliseconds()) {
		return fault.New(fault.Invalid, "invalid task period of %d ms: must be from 1 ms to %v", ms, MaxTaskPeriod)
	}
	return nil
}

// ValidTaskState checks the size of a sealed state.
func ValidTaskState(sealed []byte) error {
	if len(sealed) > MaxTaskState+sealBytes {
		return fault.New(fault.TooLarge, "the state of the task has %d bytes, the limit is %d", len(sealed), MaxTaskState)
	}
	return nil
}

// A TaskPage is a part of a task, sealed for PurposeTask. Page 0 holds the request, and the others
// hold the result.
type TaskPage struct {
	Task   TaskID `cbor:"1,keyasint"`
	Number uint32 `cbor:"2,keyasint,omitempty"`
	Sealed []byte `cbor:"3,keyasint"`
}

// Validate reports every error in g.
func (g *TaskPage) Validate() error {
	p := problems{noun: "task page"}
	p.count("sealed", len(g.Sealed), TaskPageBytes+sealBytes)
	if g.Number > MaxTaskPages {
		p.add("number", "must be at most %d", MaxTaskPages)
	}
	return p.err()
}

// PageBinding returns the additional data of a sealed page. The state is bound to the ID alone.
func (id TaskID) PageBinding(number uint32) []byte {
	return fmt.Appendf(nil, "%v page %d", id, number)
}
