package task

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
)

// Limits on a task's input requests and status message.
const (
	MaxInputs     = 16       // open at one time
	MaxInputBytes = 64 << 10 // of a request, and of its response

	maxMessage = 1024
)

// A State holds the parts of an active task that change.
type State struct {
	Message    string     `cbor:"1,keyasint,omitempty"`
	Inputs     []Input    `cbor:"2,keyasint,omitempty"`
	Asked      uint32     `cbor:"3,keyasint,omitempty"` // number of keys issued
	Checkpoint Checkpoint `cbor:"4,keyasint,omitzero"`
}

// An Input is a request from the upstream to the client.
type Input struct {
	Key      string `cbor:"1,keyasint"` // unique for the life of the task
	Method   string `cbor:"2,keyasint"`
	Params   []byte `cbor:"3,keyasint,omitempty"`
	Response []byte `cbor:"4,keyasint,omitempty"` // a JSON-RPC response; nil while the request is open
}

// A Checkpoint is the point from which another process can continue a task. At most one of Approval,
// Round, UpstreamTask and LastEventID is set.
type Checkpoint struct {
	Approval record.ApprovalID `cbor:"1,keyasint,omitempty"` // the call waits for it, and was not sent
	Round    string            `cbor:"2,keyasint,omitempty"` // an input_required result whose retry was not sent

	UpstreamTask string `cbor:"3,keyasint,omitempty"`
	Modern       bool   `cbor:"4,keyasint,omitempty"` // the era of UpstreamTask

	// The position in the stream of a legacy upstream; see session.ResumePoint.
	LastEventID string `cbor:"5,keyasint,omitempty"`
	Protocol    string `cbor:"6,keyasint,omitempty"`
	Session     string `cbor:"7,keyasint,omitempty"`
	RequestID   string `cbor:"8,keyasint,omitempty"`

	Destination record.ID `cbor:"9,keyasint,omitzero"`   // see dispatch.Target.Destination
	Replica     string    `cbor:"10,keyasint,omitempty"` // see Upstream.Replica
	Credentials string    `cbor:"11,keyasint,omitempty"` // see dispatch.Target.Credentials; for a claim, those in Round
	Mixed       bool      `cbor:"12,keyasint,omitempty"` // the requests of a claim had different senders; see Call.Sender
	AskAgain    bool      `cbor:"13,keyasint,omitempty"` // the owner stopped before the requester confirmed Approval
	Created     int64     `cbor:"14,keyasint,omitempty"` // see Upstream.Created

	Instance receipt.Instance `cbor:"15,keyasint,omitzero"` // has the call
}

// IsZero reports whether c is no checkpoint.
func (c Checkpoint) IsZero() bool { return c == Checkpoint{} }

// InFlight reports whether the upstream is working on the call.
func (c Checkpoint) InFlight() bool { return c.UpstreamTask != "" || c.LastEventID != "" }

// OpenInputs returns the input requests that have no response.
func (s *State) OpenInputs() []Input {
	return slices.DeleteFunc(slices.Clone(s.Inputs), func(in Input) bool { return in.Response != nil })
}

// resumable reports whether another process can continue the task. A legacy upstream sends the input
// requests of its own task only once.
func (t *Task) resumable() bool {
	c := t.State.Checkpoint
	return !t.Request.Partial && !c.IsZero() && (c.UpstreamTask == "" || c.Modern || len(t.State.Inputs) == 0)
}

func (t *Tasks) sealState(id record.TaskID, s *State) ([]byte, error) {
	plain, err := record.Marshal(s)
	switch {
	case err != nil:
		return nil, err
	case len(plain) > record.MaxTaskState:
		return nil, fault.New(fault.TooLarge, "the task's input requests and responses exceed the limit of %d KiB", record.MaxTaskState>>10)
	}
	return t.keys.Seal(record.PurposeTask, []byte(id.String()), plain)
}

func (t *Tasks) openState(id record.TaskID, sealed []byte) (s State, err error) {
	plain, err := t.keys.Open(record.PurposeTask, []byte(id.String()), sealed)
	if err == nil {
		err = record.Unmarshal(plain, &s)
	}
	return s, err
}

// AwaitedApproval returns the approval that a stored task waits for, or 0. open is Keys.Open.
func AwaitedApproval(t *record.Task, open func(purpose string, aad, sealed []byte) ([]byte, error)) record.ApprovalID {
	if !t.Status.Active() || t.State == nil {
		return 0
	}
	var s State
	if plain, err := open(record.PurposeTask, []byte(t.ID.String()), t.State); err != nil || record.Unmarshal(plain, &s) != nil {
		return 0 // the client's poll reports the error
	}
	return s.Checkpoint.Approval
}

// errUnchanged ends an update without a commit.
var errUnchanged = errors.New("the task is unchanged")

// errEnded is the error for a change to a task that has ended.
var errEnded = fault.New(fault.Conflict, "the task has ended")

// maxAttempts limits how often an update starts again. Its rivals are the owner, and one request for
// each input.
const maxAttempts = 2 * MaxInputs

// update applies change to the latest version of a task and commits the result. If within is not 0,
// it is the task's new deadline.
func (t *Tasks) update(ctx context.Context, id record.TaskID, within time.Duration, change func(*Task) error) error {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	read := raftnode.ReadOptions{Mode: raftnode.Any}
	for range maxAttempts {
		task, err := t.load(ctx, id, read)
		if err == nil && !task.Status.Active() {
			err = errEnded
		}
		if err == nil {
			err = change(task)
		}
		if errors.Is(err, errUnchanged) {
			return nil
		} else if err != nil {
			return err
		}
		command := &fsm.UpdateTask{ID: id, IfRevision: task.Revision, Status: record.TaskWorking, Owner: task.Owner, Resumable: task.resumable(), Within: uint64(within.Milliseconds())}
		if len(task.State.OpenInputs()) > 0 {
			command.Status = record.TaskInputRequired
		}
		if command.State, err = t.sealState(id, &task.State); err != nil {
			return err
		}
		if read.MinIndex, err = t.commit(ctx, command); fault.Of(err) != fault.Precondition {
			return err
		}
	}
	return fault.New(fault.Overloaded, "cannot update the task: other requests changed it first").WithHint("try again").After(time.Second)
}

// commit proposes a command, and waits until this replica has applied it.
func (t *Tasks) commit(ctx context.Context, command fsm.Command) (index uint64, err error) {
	receipt, err := t.propose(ctx, command)
	if err != nil {
		return receipt.Index, err
	}
	view, _, err := t.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any, MinIndex: receipt.Index})
	if err != nil {
		return receipt.Index, fault.New(fault.OutcomeUnknown, "the task was changed, but this node lags behind: %v", err)
	}
	view.Close()
	return receipt.Index, nil
}

// Respond commits the client's responses to the open input requests of a task. response returns nil
// for a request that the client has not answered. Respond succeeds if the task has ended.
func (t *Tasks) Respond(ctx context.Context, id record.TaskID, response func(Input) (*mcp.Message, error)) error {
	err := t.update(ctx, id, 0, func(task *Task) error {
		changed := errUnchanged
		for i := range task.State.Inputs {
			in := &task.State.Inputs[i]
			if in.Response != nil {
				continue
			}
			switch m, err := response(*in); {
			case err != nil:
				return err
			case m == nil:
			case len(m.Bytes()) > MaxInputBytes:
				return fault.New(fault.TooLarge, "the response to %s has %d bytes, the limit in a task is %d", in.Key, len(m.Bytes()), MaxInputBytes)
			default:
				in.Response, changed = m.Bytes(), nil
			}
		}
		return changed
	})
	if fault.Of(err) == fault.Conflict {
		return nil
	}
	return err
}

// RespondTo is like Respond, for the request with the given key.
func (t *Tasks) RespondTo(ctx context.Context, id record.TaskID, key string, response *mcp.Message) error {
	return t.Respond(ctx, id, func(in Input) (m *mcp.Message, _ error) {
		if in.Key == key {
			m = response
		}
		return m, nil
	})
}

// Cancel ends a task. Its owner then cancels the call. The error is fault.Conflict if the task has
// already ended.
func (t *Tasks) Cancel(ctx context.Context, id record.TaskID) error {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	_, err := t.commit(ctx, &fsm.EndTask{ID: id, Status: record.TaskCanceled})
	if err == nil {
		t.events.WithLabelValues(record.TaskCanceled.String()).Inc()
	}
	return err
}
