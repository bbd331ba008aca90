package auditstore

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/internal/storage/durable"
)

// A writableFile is the file of running calls on disk.
type writableFile interface {
	io.WriterAt
	io.Closer
}

// A batch is a copy of the parts of the image that one round of the writer stores.
type batch struct {
	slots  []Entry // in ascending order
	data   []byte  // the content of slots
	header []byte  // nil if it has not changed

	buf [slotBytes]byte // holds header
}

// writeTo stores the slots, with one write for each run of adjacent slots. The count goes first, because it
// can replace a damaged slot. The rest of the header goes last, because its checkpoint states that slots were
// cleared, and its key can end the use of a spill file.
func (b *batch) writeTo(file io.WriterAt, isNew bool) error {
	if isNew {
		if _, err := file.WriteAt(b.header[:checkpointAt], 0); err != nil {
			return err
		}
	}
	for start := 0; start < len(b.slots); {
		end := start + 1
		for end < len(b.slots) && b.slots[end] == b.slots[end-1]+1 {
			end++
		}
		if _, err := file.WriteAt(b.data[start*slotBytes:end*slotBytes], int64(b.slots[start])*slotBytes); err != nil {
			return err
		}
		start = end
	}
	if b.header == nil {
		return nil
	}
	_, err := file.WriteAt(b.header, 0)
	return err
}

// markDirty adds a slot to the next batch.
func (r *Running) markDirty(slot Entry) {
	if !r.isDirty[slot] {
		r.isDirty[slot] = true
		r.dirty = append(r.dirty, slot)
	}
}

// startWriter starts the writer unless it is running. The writer ends when nothing is left to write, and
// Close waits for it.
func (r *Running) startWriter() {
	if r.writing || r.err != nil {
		return
	}
	r.writing = true
	r.batchTime = time.Now()
	if !r.timerSet {
		r.timerSet = true
		r.timer.Reset(spillAfter)
	}
	go r.writer()
}

// wakeWaiters lets the waiting callers check their time limits. The timer is not stopped after each batch,
// because that would cost more than an occasional needless call.
func (r *Running) wakeWaiters() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.changed.Broadcast()
	r.timerSet = r.writing
	if r.writing {
		r.timer.Reset(spillAfter / 2)
	}
}

// writeBatches writes until the file matches the image, or a write fails.
func (r *Running) writeBatches() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.err == nil && len(r.dirty) > 0 {
		r.writeBatch()
		r.changed.Broadcast()
	}
	r.writing = false
}

// writeBatch writes the next batch. It releases r.mu while it uses the disk.
func (r *Running) writeBatch() {
	r.takeBatch()
	previous := r.file
	isNew := r.nextFile != nil
	if isNew {
		r.file = r.nextFile
		r.nextFile = nil
	}

	r.mu.Unlock()
	if isNew && previous != nil {
		_ = previous.Close() // the new file gets all of its entries
	}
	err := r.batch.writeTo(r.file, isNew)
	r.mu.Lock()

	if err != nil {
		r.err = err
		return
	}
	r.written = r.started
	r.spillReady = r.spill != nil
	if r.oldSpill != nil {
		_ = r.oldSpill.remove() // the file no longer has its key
		r.oldSpill = nil
	}
	if r.spill.isOpen() && r.written >= r.spillUntil {
		_ = r.spill.remove() // after a failure, it stays up to date until the next batch
	}
}

// takeBatch copies the changed parts of the image to r.batch.
func (r *Running) takeBatch() {
	b := &r.batch
	b.slots = b.slots[:0]
	b.data = b.data[:0]
	b.header = nil
	slices.Sort(r.dirty)
	for _, slot := range r.dirty {
		r.isDirty[slot] = false
		if slot == headerSlot {
			b.header = append(b.buf[:0], slotOf(r.image, slot)...)
			continue
		}
		b.slots = append(b.slots, slot)
		b.data = append(b.data, slotOf(r.image, slot)...)
	}
	r.dirty = r.dirty[:0]
	r.started++
	r.batchTime = time.Now()
}

// Reserve makes the file ready for Add, also after a failed write or if the file was removed or truncated.
// Without create, it ignores a missing file. It costs one system call if the file is ready.
func (r *Running) Reserve(create bool) error {
	r.reserving.Lock()
	defer r.reserving.Unlock()
	info, err := os.Stat(r.path)
	if errors.Is(err, fs.ErrNotExist) && !create {
		return nil
	}
	intact := err == nil && info.Size() >= runningBytes
	if intact && r.isWritable() {
		return nil
	}
	file, err := openRunning(r.path)
	if err != nil {
		return err
	}
	return r.switchTo(file)
}

func (r *Running) isWritable() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err == nil
}

// switchTo writes the whole image to file, which then receives all changes.
func (r *Running) switchTo(file *os.File) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.nextFile = file
	r.err = nil
	for slot := range Entry(len(r.image) / slotBytes) {
		r.markDirty(slot)
	}
	r.startWriter()
	own := r.started + 1
	for r.err == nil && r.written < own {
		r.changed.Wait()
	}
	if r.nextFile != nil { // an earlier batch failed
		r.nextFile = nil
		return errors.Join(r.err, file.Close())
	}
	return r.err
}

// openRunning opens the file at path. It fills the file with zeros, so that a full disk fails here.
func openRunning(path string) (*os.File, error) {
	if err := durable.MkdirAll(durable.OS, filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	if err := fillWithZeros(file); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// fillWithZeros extends file to its full size, or leaves it unchanged. It writes single pages, because a later
// write of one slot costs more if the kernel caches the file in larger units.
func fillWithZeros(file *os.File) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	zeros := make([]byte, os.Getpagesize())
	for at := info.Size(); at < runningBytes; at += int64(len(zeros)) {
		size := min(int64(len(zeros)), runningBytes-at)
		if _, err := file.WriteAt(zeros[:size], at); err != nil {
			return errors.Join(err, file.Truncate(info.Size()))
		}
	}
	return nil
}

// Close writes the remaining changes and closes the file. The next OpenRunning finds the entries that were
// not released.
func (r *Running) Close() error {
	r.reserving.Lock()
	defer r.reserving.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.writing {
		r.changed.Wait()
	}
	r.err = errRunningFile
	r.timer.Stop()
	r.timerSet = false
	file := r.file
	r.file = nil
	if file == nil {
		return nil
	}
	return file.Close()
}
