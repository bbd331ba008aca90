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
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	storeCache    = 8 << 20 // bytes of blocks
	storeMemTable = 8 << 20

	// DamagedSuffix is behind the name of a folder that was put aside. There is one at most, the newest.
	DamagedSuffix = ".damaged"
)

// A store is the state machine of the cluster for one process alone: the same commands and rules, applied at once,
// without a log. It is a raftnode.Replica whose every view is the newest.
type store struct {
	machine *fsm.Machine
	synced  bool // a proposal is on the disk before it is answered

	// Log time follows the monotonic clock from where it was at the opening: it does not jump while the process runs.
	began  record.LogTime
	opened time.Time

	applying sync.Mutex // entries are numbered as they are applied
}

// openStore opens the store in dir, or makes an empty one, and reads all of it. Once it is open, a disk that fails
// is told to o.Fatal.
func openStore(dir string, o fsm.Options, synced bool) (*store, error) {
	var (
		checked atomic.Bool
		damage  atomic.Pointer[error] // that was found before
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
		_ = m.Close() // it is not used again
		return nil, err
	}
	now := time.Now()
	return &store{machine: m, synced: synced, began: max(record.LogTimeAt(now), m.Meta().LogTime), opened: now}, nil
}

// openFolder is openStore for a folder that outlives the process. One that is damaged is put aside, and an empty one
// takes its place; damage says why.
func openFolder(dir string, o fsm.Options) (s *store, damage, err error) {
	s, err = openStore(dir, o, true)
	if err == nil || passes(err) {
		return s, nil, err
	}
	damage = err
	if err := o.FS.RemoveAll(dir + DamagedSuffix); err != nil {
		return nil, nil, err
	}
	if err := o.FS.Rename(dir, dir+DamagedSuffix); err != nil {
		return nil, nil, fmt.Errorf("%w; and it cannot be put aside: %w", damage, err)
	}
	s, err = openStore(dir, o, true)
	return s, damage, err
}

// passes reports whether a folder that does not open for this reason may well be sound.
func passes(err error) bool {
	for _, cause := range []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE, syscall.EROFS, fs.ErrPermission} {
		if errors.Is(err, cause) {
			return true
		}
	}
	return false
}

// exists reports whether there may be something at path.
func exists(in vfs.FS, path string) bool {
	_, err := in.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

func (s *store) now() record.LogTime { return s.began.Add(time.Since(s.opened)) }

// Propose applies one command. Those who wait for the disk at the same time share one sync.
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

// Read is a view of the newest state, whatever was asked for.
func (s *store) Read(_ context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error) {
	view, err := s.machine.View()
	return view, raftnode.ReadInfo{Mode: o.Mode}, err
}
