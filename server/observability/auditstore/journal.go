package auditstore

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
)

// A journal is a file of events that are not yet in a block. Each event is preceded by its length
// and CRC-32C. The file is named after the number of its first event.
type journal struct {
	path string
	file *os.File
	size int64
	last uint64 // number of the last event
}

const (
	journalPrefix = "rows-"
	journalFrame  = 4 + 4

	// maxWaiting limits the bytes of pending events, which accumulate if blocks cannot be written.
	maxWaiting = 128 << 20
)

// Append assigns numbers to rows and writes them to the journal without syncing, so they survive a
// process crash. If it returns an error, no event was appended. An event larger than MaxRow loses
// its arguments and has its long strings truncated.
func (w *Writer) Append(rows ...*Row) error {
	w.rows.Lock()
	defer w.rows.Unlock()
	if w.bytes > maxWaiting {
		return fault.New(fault.Quota, "%d audit events are waiting to be written, and the disk is not accepting writes", len(w.pending))
	}
	if err := w.openJournal(); err != nil {
		return err
	}
	w.buf = w.buf[:0]
	encoded, size := make([][]byte, len(rows)), 0
	for i, row := range rows {
		row.Number = w.next + uint64(i)
		encoded[i] = row.encode()
		size += journalFrame + len(encoded[i])
		var err error
		if w.buf, err = w.disk.appendFramed(w.buf, encoded[i]); err != nil {
			return err
		}
	}
	j := w.journals[len(w.journals)-1]
	if _, err := j.file.WriteAt(w.buf, j.size); err != nil {
		return errors.Join(err, j.file.Truncate(j.size)) // if Truncate fails, the next events overwrite the partial write
	}
	j.size += int64(len(w.buf))
	w.pending = append(w.pending, encoded...)
	w.next += uint64(len(rows))
	w.bytes += size
	j.last = w.next - 1
	return nil
}

// Sync makes all appended events durable across a power failure.
func (w *Writer) Sync() error {
	w.rows.Lock()
	journals, next := slices.Clone(w.journals), w.next
	distrusted := w.unsyncedBefore > w.next-uint64(len(w.pending))
	w.rows.Unlock()
	if distrusted {
		return fault.New(fault.Unavailable, "cannot sync audit events to disk; they will be written with the next block")
	}
	for _, j := range journals {
		if err := j.file.Sync(); err != nil && !errors.Is(err, os.ErrClosed) { // if closed, its events are already in a block
			w.rows.Lock()
			w.unsyncedBefore = max(w.unsyncedBefore, next) // the kernel reports a write-back error only once
			w.rows.Unlock()
			return err
		}
	}
	if len(journals) == 0 {
		return nil
	}
	return durable.SyncDir(durable.OS, w.dir)
}

// openJournal ensures that the last journal is open for appending.
func (w *Writer) openJournal() error {
	if w.writing {
		return nil
	}
	f, err := os.OpenFile(filepath.Join(w.dir, fmt.Sprintf("%s%020d", journalPrefix, w.next)), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	w.journals, w.writing = append(w.journals, &journal{path: f.Name(), file: f, last: w.next - 1}), true
	return nil
}

// takePending returns the pending events. Later events go to a new journal so that the current
// journal can be deleted. If an older journal remains because a block could not be written,
// takePending does not start a new one, so that journals do not accumulate.
func (w *Writer) takePending() [][]byte {
	w.rows.Lock()
	defer w.rows.Unlock()
	if len(w.journals) == 1 && len(w.pending) > 0 {
		w.writing = false
	}
	return slices.Clone(w.pending)
}

// sealed removes rows, which are now in a block, from the front of the pending events. It deletes
// the journals that have no pending events left.
func (w *Writer) sealed(rows [][]byte) error {
	w.rows.Lock()
	defer w.rows.Unlock()
	w.pending = slices.Delete(w.pending, 0, len(rows))
	for _, row := range rows {
		w.bytes -= journalFrame + len(row)
	}
	first := w.next - uint64(len(w.pending))
	var errs []error
	for len(w.journals) > 0 && w.journals[0].last < first {
		errs = append(errs, os.Remove(w.journals[0].path), w.journals[0].file.Close())
		w.journals = w.journals[1:]
		w.writing = w.writing && len(w.journals) > 0
	}
	return errors.Join(errs...)
}

func (w *Writer) closeJournals() error {
	var errs []error
	for _, j := range w.journals {
		errs = append(errs, j.file.Close())
	}
	w.journals, w.writing = nil, false
	return errors.Join(errs...)
}

// readJournals recovers the events that are not in any block.
func (w *Writer) readJournals() error {
	entries, err := os.ReadDir(w.dir)
	if err != nil {
		return err
	}
	for _, e := range entries { // sorted by number, because the names have equal length
		number, is := strings.CutPrefix(e.Name(), journalPrefix)
		first, err := strconv.ParseUint(number, 10, 64)
		if !is || err != nil {
			continue
		}
		if err := w.readJournal(filepath.Join(w.dir, e.Name()), first); err != nil {
			return err
		}
	}
	return nil
}

// readJournal recovers the events from the journal that starts with event number first.
func (w *Writer) readJournal(path string, first uint64) error {
	if first > w.next { // earlier blocks are missing, so these events cannot continue the chain
		return durable.Rename(durable.OS, path, path+lostSuffix)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	for len(w.pending) > 0 && w.next > first { // drop events that a failed Append left in the previous journal
		last := len(w.pending) - 1
		w.bytes -= journalFrame + len(w.pending[last])
		w.pending, w.next = w.pending[:last], w.next-1
	}
	j := &journal{path: path, file: f}
	buf := bufio.NewReader(f)
	for {
		row, err := readFramed(buf)
		if err == nil {
			row, err = w.disk.openRow(row)
		}
		if fault.Of(err) == fault.Forbidden {
			return errors.Join(err, f.Close())
		}
		if err != nil {
			break // end of the file, or a torn write
		}
		number := (&fields{rest: row}).uint()
		if number < w.next {
			continue
		}
		if number > w.next {
			break
		}
		w.pending, w.bytes, w.next = append(w.pending, row), w.bytes+journalFrame+len(row), w.next+1
		j.last = number
	}
	if j.last == 0 { // all its events are already in blocks
		return errors.Join(f.Close(), os.Remove(path))
	}
	w.journals = append(w.journals, j)
	return nil
}

// appendFramed appends an encoded event to frames in journal format.
func (d Disk) appendFramed(frames, row []byte) ([]byte, error) {
	stored, err := d.storeRow(row)
	frames = binary.BigEndian.AppendUint32(frames, uint32(len(stored)))
	frames = binary.BigEndian.AppendUint32(frames, crc32.Checksum(stored, castagnoli))
	return append(frames, stored...), err
}

// readFramed reads the next event from a journal.
func readFramed(r io.Reader) ([]byte, error) {
	var frame [journalFrame]byte
	if _, err := io.ReadFull(r, frame[:]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(frame[:])
	if size == 0 || size > MaxRow+maxSealing {
		return nil, errRow
	}
	row := make([]byte, size)
	if _, err := io.ReadFull(r, row); err != nil {
		return nil, err
	}
	if crc32.Checksum(row, castagnoli) != binary.BigEndian.Uint32(frame[4:]) {
		return nil, errRow
	}
	return row, nil
}
