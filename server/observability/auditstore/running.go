package auditstore

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"
)

// Running is the file of calls that have no event in a chain yet (docs/format/audit-running.md). It is safe
// for concurrent use.
//
// Callers change a copy of the file in memory, and one goroutine writes their changes in batches. A disk that
// does not respond therefore blocks one thread. The file must not be mapped: a page fault on a frozen file
// system cannot be preempted, so the next garbage collection would stop every goroutine.
type Running struct {
	disk Disk
	path string

	reserving sync.Mutex // serializes Reserve and Close

	mu      sync.Mutex
	changed sync.Cond // broadcast after each batch, and periodically during a slow batch
	image   []byte    // the file up to the highest slot that was ever used
	free    []Entry
	counted uint32 // calls without a slot
	buf     []byte
	err     error // why the file cannot be written; only Reserve clears it

	// Batches are numbered from 1. A change belongs to the batch started+1.
	started, written uint64
	dirty            []Entry // the changed slots of that batch
	isDirty          [1 + runningSlots]bool
	nextFile         *os.File // replaces file in that batch

	writing   bool // the writer is running
	batchTime time.Time
	writer    func() // writeBatches, stored so that a start does not allocate
	timer     *time.Timer
	timerSet  bool

	// Only the writer uses these fields while it runs.
	file  writableFile
	batch batch

	spill      *spill // nil if the node has no place for one
	spillReady bool   // the file on disk names spill
	spillUntil uint64 // the last batch with an entry that relies on spill
	oldSpill   *spill // of the previous process, until the file has its entries
}

// An Entry is a call's place in the file. A positive value is a slot, and -n stands for n calls that are
// only counted. Zero means no entry.
type Entry int32

// spillAfter is how long a batch can take before entries go to the spill file.
const spillAfter = 100 * time.Millisecond

var errRunningFile = errors.New("cannot write the file of running calls")

// Add stores the event that reports a call if the process crashes before Release. If all slots are in
// use, Add only counts the call. If the disk does not respond, Add uses the spill file. Without a spill
// file, it fails once a write has taken longer than limit.
func (r *Running) Add(row *Row, limit time.Duration) (Entry, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		return 0, errRunningFile
	}
	entry, err := r.insert(row)
	if err != nil {
		return 0, err
	}
	err = r.record(entry)
	if err == nil {
		err = r.awaitStored(limit)
	}
	if err != nil {
		r.remove(entry)
		return 0, err
	}
	return entry, nil
}

// insert adds row to the image.
func (r *Running) insert(row *Row) (Entry, error) {
	r.buf = row.appendForSlot(r.buf[:0])
	encoded := len(r.buf)
	last := len(r.free) - 1
	if last < 0 || encoded > maxSlotRow {
		r.counted++
		putCount(r.image, r.counted)
		return -1, nil
	}
	var err error
	r.buf, err = r.disk.appendFramed(r.buf, r.buf)
	if err != nil {
		return 0, err
	}
	entry := r.free[last]
	r.free = r.free[:last]
	missing := (int(entry)+1)*slotBytes - len(r.image)
	if missing > 0 {
		r.image = append(r.image, make([]byte, missing)...)
	}
	copy(slotOf(r.image, entry), r.buf[encoded:])
	return entry, nil
}

// remove removes entry from the image, and schedules the write.
func (r *Running) remove(entry Entry) {
	if entry > 0 {
		clear(slotOf(r.image, entry))
		r.free = append(r.free, entry)
	} else {
		r.counted -= uint32(-entry)
		putCount(r.image, r.counted)
	}
	_ = r.record(entry) // the spill file already has space for the slot
}

// record schedules the write of entry's slot, or of the header if entry has no slot. It updates an open
// spill file immediately, because a recovery prefers that file.
func (r *Running) record(entry Entry) error {
	slot := max(entry, headerSlot)
	r.markDirty(slot)
	r.startWriter()
	if !r.spill.isOpen() {
		return nil
	}
	return r.spill.put(slot, slotOf(r.image, slot))
}

// awaitStored waits until the changes so far survive a crash of the process.
func (r *Running) awaitStored(limit time.Duration) error {
	own := r.started + 1
	for r.written < own {
		if r.err != nil {
			return errRunningFile
		}
		took := time.Since(r.batchTime)
		if took >= spillAfter && r.useSpill() {
			r.spillUntil = max(r.spillUntil, own)
			return nil
		}
		if took >= max(limit, spillAfter) {
			return fmt.Errorf("the disk of the data directory has not responded for %v, as during a freeze for a backup", took.Round(time.Second))
		}
		r.changed.Wait()
	}
	return nil
}

// useSpill reports whether the spill file has all entries. It creates the file if necessary.
func (r *Running) useSpill() bool {
	if !r.spillReady {
		return false
	}
	return r.spill.isOpen() || r.spill.create(r.image) == nil
}

// Release removes entries, without waiting for the disk. If the file cannot be written, Reserve retries and
// reports the error.
func (r *Running) Release(entries ...Entry) {
	if !slices.ContainsFunc(entries, func(e Entry) bool { return e != 0 }) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, entry := range entries {
		if entry != 0 {
			r.remove(entry)
		}
	}
}

// Checkpoint records that the events of a chain up to last have had their entries released.
func (r *Running) Checkpoint(chain string, last uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	putCheckpoint(r.image, chain, last)
	_ = r.record(headerSlot) // an older checkpoint is still true
}

// Resealed reports whether every entry matches the current encryption mode and key. If so, it syncs the
// file, so that a power failure does not bring back an older entry.
func (r *Running) Resealed() (bool, error) {
	if !r.imageResealed() {
		return false, nil
	}
	file, err := readRunning(r.path)
	if file == nil {
		return err == nil, err
	}
	if r.hasStaleEntry(file) {
		return false, nil
	}
	f, err := os.Open(r.path)
	if err != nil {
		return false, err
	}
	return true, errors.Join(f.Sync(), f.Close())
}

// imageResealed reports whether no entry with an earlier key is in memory, or in a write that is in flight.
func (r *Running) imageResealed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.hasStaleEntry(r.image) {
		return false
	}
	inFlight := r.started
	for r.writing && r.written < inFlight {
		if time.Since(r.batchTime) >= spillAfter {
			return false
		}
		r.changed.Wait()
	}
	return true
}

func (r *Running) hasStaleEntry(file []byte) bool {
	for _, stored := range usedSlots(file) {
		if stored != nil && r.disk.stale(stored) {
			return true
		}
	}
	return false
}
