package session

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	// The buffers are small, because even a few short-lived sessions fill them in time. A store in memory
	// also holds several write-ahead logs of the memtable's size.
	storeCache    = 2 << 20 // block cache size in bytes
	storeMemTable = 1 << 20

	// DamagedSuffix is appended to the name of a damaged session directory when it is moved aside.
	// Only the latest such directory is retained.
	DamagedSuffix = ".damaged"
)

// A store runs the cluster's state machine for a single process. It has the same commands and
// rules, but applies commands immediately, without a log. It implements raftnode.Replica, and its
// views are always current.
type store struct {
	machine *fsm.Machine
	synced  bool // sync to disk before Propose returns

	// Log time follows the monotonic clock from when the store was opened, so it never jumps while
	// the process runs.
	openedAt record.LogTime
	opened   time.Time

	applying sync.Mutex // serializes the assignment of entry indexes
}

// openStore opens or creates the store in dir and scrubs it. Later disk failures are reported to
// o.Fatal.
func openStore(dir string, o fsm.Options, synced bool) (*store, error) {
	var (
		checked atomic.Bool
		damage  atomic.Pointer[error] // first failure while opening
	)
	fatal := o.Fatal
	o.CacheBytes, o.MemTableBytes = storeCache, storeMemTable
	o.Fatal = func(err error) {
		if checked.Load() {
			fatal(err)
		} else {
			damage.CompareAndSwap(nil, &err)
		}
	}
	m, err := fsm.Open(dir, o)
	if err != nil {
		return nil, err
	}
	report, err := m.Scrub(context.Background(), nil)
	checked.Store(true)
	if found := damage.Load(); found != nil {
		err = *found
	} else if err == nil && report.Damaged() {
		err = fault.New(fault.Integrity, "the records differ from what was written")
	}
	if err != nil {
		checked.Store(false)
		_ = m.Close() // the store is discarded anyway
		return nil, err
	}
	now := time.Now()
	return &store{machine: m, synced: synced, openedAt: max(record.LogTimeAt(now), m.Meta().LogTime), opened: now}, nil
}

// openDirectory is like openStore, for a persistent directory. If the directory is damaged,
// openDirectory moves it aside, creates an empty store, and returns the cause as damage.
func openDirectory(dir string, o fsm.Options) (s *store, damage, err error) {
	s, err = openStore(dir, o, true)
	if err == nil || isTransient(err) {
		return s, nil, err
	}
	damage = err
	if err := o.FS.RemoveAll(dir + DamagedSuffix); err != nil {
		return nil, nil, err
	}
	if err := durable.Rename(o.FS, dir, dir+DamagedSuffix); err != nil {
		return nil, nil, fmt.Errorf("%w; moving the directory aside also failed: %w", damage, err)
	}
	s, err = openStore(dir, o, true)
	return s, damage, err
}

// isTransient reports whether err is a failure of the environment, such as a full disk, that does
// not imply a damaged directory.
func isTransient(err error) bool {
	for _, cause := range []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE, syscall.EROFS, fs.ErrPermission} {
		if errors.Is(err, cause) {
			return true
		}
	}
	return false
}

// exists reports whether path may exist. It returns false only if path is known not to.
func exists(in vfs.FS, path string) bool {
	_, err := in.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

func (s *store) now() record.LogTime { return s.openedAt.Add(time.Since(s.opened)) }

// Propose applies one command. Concurrent proposals share a disk sync.
func (s *store) Propose(_ context.Context, q raftnode.Request) (raftnode.Receipt, error) {
	encoded, err := fsm.EncodeProposal(&fsm.Proposal{Actor: q.Actor, RequestID: q.RequestID, Idempotency: q.Idempotency, Command: q.Command})
	if err != nil {
		return raftnode.Receipt{}, err
	}
	outcome, err := s.apply(encoded)
	if err == nil && s.synced && outcome.Kind == 0 {
		err = s.machine.Sync()
	}
	if err != nil {
		return raftnode.Receipt{}, err
	}
	return raftnode.Receipt{Outcome: outcome}, outcome.Err()
}

func (s *store) apply(proposal []byte) (fsm.Outcome, error) {
	data, err := fsm.AppendEnvelope(s.now(), [][]byte{proposal})
	if err != nil {
		return fsm.Outcome{}, err
	}
	s.applying.Lock()
	defer s.applying.Unlock()
	results, err := s.machine.Apply([]fsm.Entry{{Index: s.machine.Meta().Index + 1, Term: 1, Kind: fsm.EntryCommands, Data: data}})
	if err != nil {
		return fsm.Outcome{}, err
	}
	return results[0][0], nil
}

// Read returns a view of the latest state, regardless of the read mode.
func (s *store) Read(_ context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error) {
	view, err := s.machine.View()
	return view, raftnode.ReadInfo{Mode: o.Mode}, err
}
