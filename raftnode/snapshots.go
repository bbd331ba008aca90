package raftnode

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// liveSnapshot is the snapshot ID under which Raft sees the durable state.
const liveSnapshot = "state"

// snapshots implements Raft's snapshot store. The only snapshot it lists is the durable state
// machine. Taking a local snapshot syncs the state and copies nothing. A follower that needs a
// snapshot is streamed a consistent view of the state. After a restart, Raft resumes from the
// state's index.
//
// A received snapshot is first spooled to a file, because Raft requires all of it before it stops
// applying entries. machine.Restore then installs it.
type snapshots struct {
	fs     vfs.FS
	data   vfs.FS // file system for the spool; may encrypt
	dir    string
	fsm    *fsm.Machine
	log    raft.LogStore
	opened *spool // used by Raft's FSM goroutine between Open and Restore

	installed atomic.Pointer[marker] // last snapshot installed by this process

	damaged    func(error)  // called when the local state is found to be corrupt
	checkState func() error // returns an error if the state must not be sent to other nodes

	mu     sync.Mutex // guards spools and last
	spools map[string]*spool
	last   int
}

// spool is a snapshot received from the leader.
type spool struct {
	path string
	meta raft.SnapshotMeta

	// divergent is set if the log extended past the snapshot when it arrived, or had a different
	// entry at the snapshot's index. Raft deletes such a tail from disk but not from memory. It
	// then rejects the leader's entries and receives the same snapshot in an endless loop
	// (hashicorp/raft issue 697). The node restarts Raft to break the loop.
	divergent bool
}

// marker is the content of installed.json and identifies the last installed snapshot. It lets the
// startup check accept a log that lacks the entry at the state's index.
type marker struct {
	Index  uint64  `json:"index"`
	Term   uint64  `json:"term"`
	Before *marker `json:"before,omitempty"` // the snapshot that the state was at when this install began
}

// explains reports whether the state described by m is exactly an installed snapshot.
func (k *marker) explains(m fsm.Meta) bool {
	return k != nil && (k.Index == m.Index && k.Term == m.Term || k.Before.explains(m))
}

func newSnapshots(fs, data vfs.FS, dir string, m *fsm.Machine, log raft.LogStore, damaged func(error), wrong func() error) (*snapshots, error) {
	s := &snapshots{fs: fs, data: data, dir: dir, fsm: m, log: log, damaged: damaged, checkState: wrong, spools: make(map[string]*spool)}
	path := fs.PathJoin(dir, spoolDir)
	if err := fs.RemoveAll(path); err != nil {
		return nil, fmt.Errorf("cannot clear the snapshot spool: %w", err)
	}
	return s, fs.MkdirAll(path, 0o750)
}

// mark records a snapshot that is about to be installed. It retains the marker for the current
// state, in case the process crashes before the install completes.
func (s *snapshots) mark(index, term uint64) error {
	old, err := readMarker(s.fs, s.dir)
	if err != nil {
		return err
	}
	next := marker{Index: index, Term: term}
	if now := s.fsm.Meta(); old.explains(now) {
		next.Before = &marker{Index: now.Index, Term: now.Term}
	}
	return writeJSON(s.fs, s.dir, markerFile, next)
}

// List returns the durable state as the only snapshot, or nothing if the state is empty.
func (s *snapshots) List() ([]*raft.SnapshotMeta, error) {
	if s.fsm.Meta().Index == 0 {
		return nil, nil
	}
	if err := s.fsm.Sync(); err != nil {
		return nil, err
	}
	meta, err := snapshotMeta(s.fsm.Meta(), 0)
	if err != nil {
		return nil, err
	}
	return []*raft.SnapshotMeta{meta}, nil
}

// reopen is the delay after a failure to open the state. Raft retries immediately, and each attempt
// may read the whole state.
const reopen = time.Second

// Open returns a stream of the durable state, or opens a received snapshot for machine.Restore.
func (s *snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if id != liveSnapshot {
		return s.openSpool(id)
	}
	meta, state, err := s.openState()
	if err != nil {
		time.Sleep(reopen) // must be short, because Raft's shutdown waits for this call
		return nil, nil, err
	}
	return meta, state, nil
}

// openState opens the durable state for streaming. It rejects a state that is known to be wrong,
// because copies of it could outvote the correct state.
func (s *snapshots) openState() (*raft.SnapshotMeta, *stream, error) {
	if err := s.checkState(); err != nil {
		return nil, nil, err
	}
	if err := s.fsm.Sync(); err != nil {
		return nil, nil, err
	}
	snap, err := s.fsm.Snapshot()
	if err != nil {
		return nil, nil, err
	}
	size, err := snap.Size()
	if err == nil {
		var meta *raft.SnapshotMeta
		if meta, err = snapshotMeta(snap.Meta(), size); err == nil {
			return meta, &stream{snap: snap, damaged: s.damaged}, nil
		}
	}
	snap.Close()
	if fault.Of(err) == fault.Integrity {
		s.damaged(err)
	}
	return nil, nil, err
}

func (s *snapshots) openSpool(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	sp := s.spools[id]
	s.mu.Unlock()
	if sp == nil {
		return nil, nil, fault.New(fault.NotFound, "snapshot %q not found", id)
	}
	f, err := s.data.Open(sp.path)
	if err != nil {
		return nil, nil, err
	}
	s.opened = sp
	return &sp.meta, &spoolReader{File: f, done: func() error { return s.drop(id) }}, nil
}

// drop deletes a received snapshot and its file.
func (s *snapshots) drop(id string) error {
	s.mu.Lock()
	sp := s.spools[id]
	delete(s.spools, id)
	s.mu.Unlock()
	if sp == nil {
		return nil
	}
	return removeIfExists(s.fs, sp.path)
}

// Create starts a local snapshot, which writes nothing to the sink, or starts receiving a snapshot.
// Raft has at most one of each in progress.
func (s *snapshots) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration, ci uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	s.mu.Lock()
	s.last++
	id := fmt.Sprintf("%d-%d-%d", term, index, s.last)
	s.mu.Unlock()
	return &sink{store: s, spool: &spool{
		path: s.fs.PathJoin(s.dir, spoolDir, id),
		meta: raft.SnapshotMeta{
			Version: version, ID: id, Index: index, Term: term,
			Configuration: c, ConfigurationIndex: ci,
		},
	}}, nil
}

// divergent reports whether Raft would keep a log tail in memory that a snapshot at index and term
// supersedes.
func (s *snapshots) divergent(index, term uint64) (bool, error) {
	last, err := s.log.LastIndex()
	if err != nil || last < index {
		return false, err
	}
	if last > index {
		return true, nil
	}
	var l raft.Log
	if err := s.log.GetLog(last, &l); err != nil {
		return false, err
	}
	return l.Term != term, nil
}

// sink receives one snapshot. The first write creates its file.
type sink struct {
	store *snapshots
	spool *spool
	file  vfs.File
}

func (k *sink) ID() string {
	if k.file == nil {
		return liveSnapshot
	}
	return k.spool.meta.ID
}

func (k *sink) Write(p []byte) (int, error) {
	if k.file == nil {
		f, err := k.store.data.Create(k.spool.path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return 0, err
		}
		k.file = f
	}
	n, err := k.file.Write(p)
	k.spool.meta.Size += int64(n)
	return n, err
}

// Close completes the snapshot. A local snapshot needs no further work, because
// localSnapshot.Persist has synced the state.
func (k *sink) Close() error {
	if k.file == nil {
		return nil
	}
	if err := k.file.Close(); err != nil {
		return err
	}
	divergent, err := k.store.divergent(k.spool.meta.Index, k.spool.meta.Term)
	if err != nil {
		return err
	}
	k.spool.divergent = divergent
	k.store.mu.Lock()
	defer k.store.mu.Unlock()
	k.store.spools[k.spool.meta.ID] = k.spool
	return nil
}

func (k *sink) Cancel() error {
	if k.file == nil {
		return nil
	}
	return errors.Join(k.file.Close(), removeIfExists(k.store.fs, k.spool.path))
}

// spoolReader reads a received snapshot and deletes it on Close, since Raft restores it only once.
type spoolReader struct {
	vfs.File
	done func() error
}

func (r *spoolReader) Close() error { return errors.Join(r.File.Close(), r.done()) }

// stream sends a snapshot of the state. Raft's transport uses WriteTo, and Read exists only to
// satisfy io.ReadCloser.
type stream struct {
	snap    *fsm.Snapshot
	damaged func(error)
	pipe    *io.PipeReader // nil until the first Read
	sent    sync.WaitGroup
}

func (s *stream) WriteTo(w io.Writer) (int64, error) {
	n, err := s.snap.WriteTo(w)
	if fault.Of(err) == fault.Integrity {
		s.damaged(err)
	}
	return n, err
}

func (s *stream) Read(p []byte) (int, error) {
	if s.pipe == nil {
		r, w := io.Pipe()
		s.pipe = r
		s.sent.Go(func() {
			_, err := s.WriteTo(w)
			w.CloseWithError(err) // nil means EOF
		})
	}
	return s.pipe.Read(p)
}

func (s *stream) Close() error {
	if s.pipe != nil {
		_ = s.pipe.Close() // unblocks the writer; never fails
		s.sent.Wait()
	}
	s.snap.Close()
	return nil
}

// snapshotMeta converts the state's metadata to Raft snapshot metadata.
func snapshotMeta(m fsm.Meta, size int64) (*raft.SnapshotMeta, error) {
	c, err := decodeConfiguration(m.Configuration)
	if err != nil {
		return nil, err
	}
	return &raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, ID: liveSnapshot, Index: m.Index, Term: m.Term,
		Configuration: c, ConfigurationIndex: m.ConfigurationIndex, Size: size,
	}, nil
}

// decodeConfiguration is like raft.DecodeConfiguration but returns an error instead of panicking.
func decodeConfiguration(data []byte) (c raft.Configuration, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fault.New(fault.Integrity, "cannot decode the membership in the state: %v", r).WithHint(hintRejoin)
		}
	}()
	return raft.DecodeConfiguration(data), nil
}
