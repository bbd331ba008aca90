package logstore

import (
	"errors"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
)

// initialMmap is the address space reserved for the file. While the file is smaller than this, an
// append never waits for readers. The reservation uses no memory.
const initialMmap = 4 << 30

// lockTimeout is how long an open waits for the file lock, which an exiting predecessor may still
// hold.
const lockTimeout = time.Second

// OpenBolt opens or creates the bbolt file at path. The directory must exist. It returns Conflict
// if another process holds the file and Integrity if the file is corrupt. The free list is not
// written on commit, so opening scans the whole file once.
func OpenBolt(path string) (Base, error) {
	_, err := os.Stat(path)
	created := errors.Is(err, os.ErrNotExist)
	b, err := openBolt(path, false)
	if created && durable.IsFull(err) {
		_ = os.Remove(path) // the next start would report the partial file as damaged
	}
	if err != nil {
		return nil, err
	}
	if created {
		if err := durable.SyncDir(durable.OS, filepath.Dir(path)); err != nil {
			return nil, errors.Join(err, b.Close())
		}
	}
	return b, nil
}

func openBolt(path string, readOnly bool) (*bolt, error) {
	var store *raftboltdb.BoltStore
	err := contain(func() (err error) {
		if err := checkLength(path); err != nil {
			return err
		}
		store, err = raftboltdb.New(raftboltdb.Options{
			Path: path,
			BoltOptions: &bbolt.Options{
				Timeout:         lockTimeout,
				NoFreelistSync:  true,
				FreelistType:    bbolt.FreelistMapType,
				InitialMmapSize: initialMmap,
				ReadOnly:        readOnly,
			},
		})
		return err
	})
	switch {
	case err == nil:
		return &bolt{store, path}, nil
	case errors.Is(err, os.ErrNotExist):
		return nil, fault.New(fault.NotFound, "raft log (%s): %w", path, err).
			WithHint("check the path of the data directory")
	case errors.Is(err, berrors.ErrTimeout):
		return nil, fault.New(fault.Conflict, "raft log (%s): the file is locked by another process", path).
			WithHint("stop the server or offline command that is using this data directory, or use another data directory")
	case errors.Is(err, berrors.ErrInvalid), errors.Is(err, berrors.ErrChecksum), errors.Is(err, berrors.ErrVersionMismatch),
		fault.Of(err) == fault.Integrity:
		return nil, fault.New(fault.Integrity, "raft log (%s): the file is damaged or is not a raft log: %w", path, err).
			WithHint("%s", hintDamaged)
	default:
		return nil, fault.New(fault.Unavailable, "raft log (%s): open: %w", path, err).
			WithHint("check that the directory exists, that this user can write to it, and that the disk has free space")
	}
}

// minBoltBytes is the size of a new bbolt file with the smallest page size.
const minBoltBytes = 4 * 4096

// checkLength returns Integrity if the file ends before its last page. A writable open reads all
// pages in another goroutine, where contain cannot recover from the fault. A read-only open reads
// only the meta pages.
func checkLength(path string) error {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
		return nil //nolint:nilerr // the open creates the file or reports the error
	}
	need := int64(minBoltBytes)
	if info.Size() >= need {
		db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
		if err != nil {
			return err
		}
		defer db.Close()
		if err := db.View(func(tx *bbolt.Tx) error { need = tx.Size(); return nil }); err != nil {
			return err
		}
		if info, err = os.Stat(path); err != nil { // the previous holder of the lock may have appended
			return err
		}
	}
	if info.Size() < need {
		return fault.New(fault.Integrity, "it is truncated to %d of at least %d bytes", info.Size(), need)
	}
	return nil
}

// contain runs f and converts a panic into an error. bbolt panics on a corrupt page, and its memory
// map faults on a disk read error. Neither should end the process without recovery instructions.
func contain(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fault.New(fault.Integrity, "bbolt: %v", r).WithHint("%s", hintDamaged)
		}
	}()
	return f()
}

// bolt wraps a raft-boltdb store and converts its panics into errors.
type bolt struct {
	store *raftboltdb.BoltStore
	path  string
}

// Bytes returns the file size minus its free pages, since the file never shrinks.
func (b *bolt) Bytes() int64 {
	info, err := os.Stat(b.path)
	if err != nil {
		return 0
	}
	return max(0, info.Size()-int64(b.store.Stats().FreeAlloc))
}

func (b *bolt) FirstIndex() (index uint64, err error) {
	err = contain(func() error { index, err = b.store.FirstIndex(); return err })
	return index, err
}

func (b *bolt) LastIndex() (index uint64, err error) {
	err = contain(func() error { index, err = b.store.LastIndex(); return err })
	return index, err
}

func (b *bolt) GetLog(index uint64, log *raft.Log) error {
	return contain(func() error { return b.store.GetLog(index, log) })
}

func (b *bolt) StoreLog(log *raft.Log) error { return b.StoreLogs([]*raft.Log{log}) }

func (b *bolt) StoreLogs(logs []*raft.Log) error {
	return contain(func() error { return b.store.StoreLogs(logs) })
}

func (b *bolt) DeleteRange(first, last uint64) error {
	return contain(func() error { return b.store.DeleteRange(first, last) })
}

func (b *bolt) Set(key, value []byte) error {
	return contain(func() error { return b.store.Set(key, value) })
}

func (b *bolt) SetUint64(key []byte, value uint64) error {
	return contain(func() error { return b.store.SetUint64(key, value) })
}

func (b *bolt) Get(key []byte) (value []byte, err error) {
	err = contain(func() error { value, err = b.store.Get(key); return err })
	return value, err
}

func (b *bolt) GetUint64(key []byte) (value uint64, err error) {
	err = contain(func() error { value, err = b.store.GetUint64(key); return err })
	return value, err
}

func (b *bolt) Close() error { return contain(b.store.Close) }
