package homes

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/upstreams/homes/hometar"
)

// A transfer copies a home to a node, from the node that has it (move.go) or from its archive (restore.go). One node
// runs it, in these steps:
//
//  1. It commits BeginTransfer, after which no process starts in the home.
//  2. The target extracts the home, and installs it with a marker that names the transfer (receive.go).
//  3. It commits EndTransfer, which binds the home to the target.
//
// After a failure at any step, the binding decides. A node cancels a transfer that nobody runs, and the target deletes
// the copy of a transfer that was canceled. The source deletes its home only after step 3.

const (
	// MaxTransfers is the number of transfers that one node runs at a time.
	MaxTransfers = 16

	// cancelTimeout limits the first attempt to cancel a transfer. Run repeats it.
	cancelTimeout = 5 * time.Second
)

// A Transfer asks for a home to be served by another node.
type Transfer struct {
	ID   record.FilesID `cbor:"1,keyasint"`
	From string         `cbor:"2,keyasint"` // the node of the binding
	To   string         `cbor:"3,keyasint"`

	// The audit log attributes the change to this request. Without an actor, it is the node's own.
	Actor     record.Principal `cbor:"4,keyasint,omitzero"`
	RequestID string           `cbor:"5,keyasint,omitempty"`
	Origin    record.Origin    `cbor:"6,keyasint,omitzero"`
}

// Transferred is the result of a Transfer.
type Transferred struct {
	Size  hometar.Size  `cbor:"1,keyasint,omitzero"`
	Pause time.Duration `cbor:"2,keyasint,omitempty"` // for which no process could start in the home
	Index uint64        `cbor:"3,keyasint,omitempty"` // of the entry that has changed the binding
}

// A runningTransfer is a transfer that this node runs.
type runningTransfer struct {
	id     record.ID
	stream *io.PipeReader // of a move; nil until the home's processes have stopped
}

// transferable returns the current binding of a home that t can transfer.
func (s *Store) transferable(ctx context.Context, t Transfer) (record.Files, error) {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return record.Files{}, err
	}
	defer view.Close()
	f, err := view.Files(0, t.ID.Alias, t.ID.Owner())
	if err != nil {
		return f, err
	}
	if f.Node != t.From || !f.Home {
		return f, fault.New(fault.Precondition, "the home is no longer on node %s", t.From).
			WithHint("to see where it is, run: mcpraft upstreams files %s", t.ID.Alias)
	}
	return f, nil
}

// runTransfer runs the steps of t. deliver does step 2, after the entry at index has begun the transfer.
func (s *Store) runTransfer(ctx context.Context, t Transfer, archive record.ID, deliver func(id record.ID, index uint64) (hometar.Size, error)) (Transferred, error) {
	id, err := s.addTransfer(keyOf(t.ID))
	if err != nil {
		return Transferred{}, err
	}
	defer s.removeTransfer(keyOf(t.ID))

	began := time.Now()
	begin := &fsm.BeginTransfer{ID: t.ID, From: t.From, Transfer: record.HomeTransfer{ID: id, To: t.To, Archive: archive}}
	index, err := s.propose(ctx, t.ID, begin)
	if err != nil {
		return Transferred{}, err
	}
	size, err := deliver(id, index)
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
		defer cancel()
		_ = s.cancelTransfer(ctx, t.ID, id) // Run tries again
		return Transferred{}, err
	}

	end := raftnode.Request{Actor: t.Actor, RequestID: t.RequestID, Origin: t.Origin, Command: &fsm.EndTransfer{ID: t.ID, Transfer: id}}
	index, err = s.submit(ctx, t.ID, end)
	if err != nil {
		return Transferred{}, err
	}
	return Transferred{Size: size, Pause: time.Since(began), Index: index}, nil
}

// addTransfer records that this node runs a transfer of the home k, and returns the transfer's ID.
func (s *Store) addTransfer(k key) (record.ID, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.transfers[k] != nil {
		return record.ID{}, fault.New(fault.Conflict, "the home is already being transferred").
			WithHint("wait until that has ended; to see it, run: mcpraft upstreams files %s", k.alias).After(time.Second)
	}
	if len(s.transfers) >= MaxTransfers {
		return record.ID{}, fault.New(fault.Overloaded, "node %s already transfers %d homes", s.c.Self, MaxTransfers).
			WithHint("try again when the other moves and restores have ended").After(time.Second)
	}
	running := new(runningTransfer)
	rand.Read(running.id[:])
	s.transfers[k] = running
	return running.id, nil
}

// removeTransfer undoes addTransfer. Run then cancels the transfer, unless it has ended.
func (s *Store) removeTransfer(k key) {
	s.mu.Lock()
	delete(s.transfers, k)
	s.mu.Unlock()
	s.requestReview(k)
}

func (s *Store) runsTransfer(f *record.Files) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	running := s.transfers[keyOf(f.ID)]
	return running != nil && running.id == f.Transfer.ID
}

func (s *Store) cancelTransfer(ctx context.Context, id record.FilesID, transfer record.ID) error {
	_, err := s.propose(ctx, id, &fsm.EndTransfer{ID: id, Transfer: transfer, Cancel: true})
	if fault.Of(err) == fault.Precondition {
		return nil
	}
	return err
}

// mustCancel reports whether this node has to cancel the transfer of f. It cancels a transfer that it should be
// running, and the restore of a home that it still has.
func (s *Store) mustCancel(f *record.Files) bool {
	if f.Transfer.ID.IsZero() || s.runsTransfer(f) {
		return false
	}
	if f.Transfer.Archive.IsZero() {
		return f.Node == s.c.Self
	}
	hasHome := f.Node == s.c.Self && s.holds(f.ID)
	return f.Transfer.To == s.c.Self || hasHome
}

// Transferring reports whether the home of the process in slot is being moved or restored. A home that is
// missing after a restore of the cluster then returns before the others.
func (s *Store) Transferring(alias, slot string) bool {
	f, _ := s.binding(keyOfSlot(alias, slot)) // as in Shared
	if !f.Transfer.ID.IsZero() {
		return true
	}
	if f.Node != s.c.Self {
		return !f.Recovered.IsZero() // that node reports a failure
	}
	return errors.Is(s.checkReturned(&f), ErrElsewhere)
}

// keyOfSlot returns the key of the home of the process in slot.
func keyOfSlot(alias, slot string) key {
	owner := record.FilesOwner(slot)
	if owner == "" {
		owner = record.SharedFiles
	}
	return key{alias, owner}
}

// dirs returns the directories that a copy of the home id must have.
func (s *Store) dirs(id record.FilesID) hometar.Dirs {
	dirs := hometar.Dirs{Home: s.path(id)}
	if keepsCache(dirs.Home) {
		dirs.Cache = dirs.Home + cacheSuffix
	}
	return dirs
}

// transferError prefixes err with the action that has failed, and gives it a hint unless it has one.
func transferError(action string, t Transfer, err error) error {
	if err == nil {
		return nil
	}
	cause := fault.As(err)
	failure := fault.New(cause.Kind, "cannot %s home %s of upstream %s to node %s: %s", action, t.ID.Owner(), t.ID.Alias, t.To, cause.Message)
	failure.Cause = err
	failure.Hint = cause.Hint
	failure.RetryAfter = cause.RetryAfter
	if _, isFault := errors.AsType[*fault.Error](err); !isFault {
		failure.Kind = fault.Unavailable
	}
	if failure.Hint == "" {
		failure.Hint = "nothing is lost, and you can repeat the command; to see where the home is, run: mcpraft upstreams files " + t.ID.Alias
	}
	return failure
}
