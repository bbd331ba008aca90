package auditstore

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"syscall"

	"github.com/mcpraft/mcpraft/internal/storage/durable"
)

// Running is the file of calls that have no event in a chain yet (docs/format/audit-running.md). The file
// is mapped into memory, so an entry survives a process crash without a system call. Running is safe for
// concurrent use.
type Running struct {
	disk Disk
	path string

	reserving sync.Mutex // serializes Reserve, which can wait for the disk

	mu       sync.Mutex
	file     []byte // the mapping, or nil; replaced under both locks
	free     []Entry
	released []Entry // slots that are not cleared yet
	counted  uint32  // calls without a slot
	buf      []byte
}

// An Entry is a call's place in the file. A positive value is a slot, and -n stands for n calls that are
// only counted. Zero means no entry.
type Entry int32

// Add stores the event that reports a call if the process crashes before Release. If all slots are in
// use, Add only counts the call.
func (r *Running) Add(row *Row) (Entry, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.buf = row.appendForSlot(r.buf[:0])
	last := len(r.free) - 1
	if last < 0 || len(r.buf) > maxSlotRow {
		if err := r.modify(func() { putCount(r.file, r.counted+1) }); err != nil {
			return 0, err
		}
		r.counted++
		return -1, nil
	}
	e, encoded := r.free[last], len(r.buf)
	var err error
	if r.buf, err = r.disk.appendFramed(r.buf, r.buf); err != nil {
		return 0, err
	}
	if err := r.modify(func() { fillSlot(slotOf(r.file, e), r.buf[encoded:]) }); err != nil {
		return 0, err
	}
	r.free = r.free[:last]
	return e, nil
}

// Release removes entries. If the file cannot be modified, Reserve retries and reports the error.
func (r *Running) Release(entries ...Entry) {
	if !slices.ContainsFunc(entries, func(e Entry) bool { return e != 0 }) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range entries {
		if e > 0 {
			r.released = append(r.released, e)
		} else {
			r.counted -= uint32(-e)
		}
	}
	_ = r.clearReleased()
}

func (r *Running) clearReleased() error {
	return r.modify(func() {
		putCount(r.file, r.counted)
		for _, e := range r.released {
			clearSlot(slotOf(r.file, e))
		}
		r.free, r.released = append(r.free, r.released...), r.released[:0]
	})
}

// Checkpoint records that the events of a chain up to last have had their entries released.
func (r *Running) Checkpoint(chain string, last uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.released) == 0 {
		_ = r.modify(func() { putCheckpoint(r.file, chain, last) }) // an older checkpoint is still true
	}
}

var errRunningFile = errors.New("cannot write the file of running calls")

// modify calls f, which writes to the mapping. The kernel raises SIGBUS if it cannot provide a page, as on
// a full copy-on-write file system, and modify turns that signal into an error.
func (r *Running) modify(f func()) (err error) {
	if r.file == nil {
		return errRunningFile
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		switch p := recover().(type) {
		case nil:
		case interface{ Addr() uintptr }:
			err = errRunningFile
		default:
			panic(p)
		}
	}()
	f()
	return nil
}

// Reserve makes the file ready for Add, also if it was removed or truncated. Without create, it ignores
// a missing file. It costs one system call if the file is ready.
func (r *Running) Reserve(create bool) error {
	r.reserving.Lock()
	defer r.reserving.Unlock()
	info, err := os.Stat(r.path)
	if errors.Is(err, fs.ErrNotExist) && !create {
		return nil
	}
	var fresh []byte
	if r.file == nil || err != nil || info.Size() < runningBytes {
		if fresh, err = mapRunning(r.path); err != nil {
			return err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if fresh != nil {
		err = r.replaceMapping(fresh)
	} else if len(r.released) == 0 {
		return nil
	}
	return errors.Join(err, r.clearReleased())
}

// mapRunning maps the file at path. It first fills the file with zeros, so that a full disk fails here.
func mapRunning(path string) ([]byte, error) {
	if err := durable.MkdirAll(durable.OS, filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // the mapping outlives it
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	zeros := make([]byte, 64<<10)
	for at := info.Size(); at < runningBytes; at += int64(len(zeros)) {
		if _, err := f.WriteAt(zeros[:min(int64(len(zeros)), runningBytes-at)], at); err != nil {
			return nil, errors.Join(err, f.Truncate(info.Size()))
		}
	}
	file, err := syscall.Mmap(int(f.Fd()), 0, runningBytes, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	return file, os.NewSyscallError("mmap "+path, err)
}

func (r *Running) replaceMapping(file []byte) (err error) {
	if r.file != nil {
		err = syscall.Munmap(r.file)
	}
	r.file = file
	return err
}

// Close unmaps the file. The next OpenRunning finds the entries that were not released.
func (r *Running) Close() error {
	r.reserving.Lock()
	defer r.reserving.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.replaceMapping(nil)
}

// Resealed reports whether every entry matches the current encryption mode and key. If so, it syncs the
// file, so that a power failure does not bring back an older entry.
func (r *Running) Resealed() (bool, error) {
	r.mu.Lock()
	r.buf = nil // the lock waits for an Add that uses the previous key
	r.mu.Unlock()
	file, err := readRunning(r.path)
	if file == nil {
		return err == nil, err
	}
	for _, stored := range usedSlots(file) {
		if stored != nil && r.disk.stale(stored) {
			return false, nil
		}
	}
	f, err := os.Open(r.path)
	if err != nil {
		return false, err
	}
	return true, errors.Join(f.Sync(), f.Close())
}
