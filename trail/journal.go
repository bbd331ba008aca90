package trail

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
)

// A journal has rows that are in no block yet, each behind its length and its CRC-32C. Its name is
// the number of the first.
type journal struct {
	path string
	file *os.File
	size int64
	last uint64 // number of its last row
}

const (
	journalPrefix = "rows-"
	journalFrame  = 4 + 4

	// maxWaiting bounds the rows that wait for a block, in bytes: the disk takes none.
	maxWaiting = 128 << 20
)

// Append gives rows their numbers and hands them to the system: they survive the process. After an
// error none of them is there. A row that is longer than MaxRow loses its arguments, if that is not
// enough the ends of its texts, too.
func (w *Writer) Append(rows ...*Row) error {
	w.rows.Lock()
	defer w.rows.Unlock()
	if w.bytes > maxWaiting {
		return fault.New(fault.Quota, "%d rows wait for a block of the audit log, and the disk takes none", len(w.pending))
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
		return errors.Join(err, j.file.Truncate(j.size)) // else the next rows are written over what is there
	}
	j.size += int64(len(w.buf))
	w.pending = append(w.pending, encoded...)
	w.next += uint64(len(rows))
	w.bytes += size
	j.last = w.next - 1
	return nil
}

// Sync returns when all rows that were appended survive a power failure.
func (w *Writer) Sync() error {
	w.rows.Lock()
	journals, next := slices.Clone(w.journals), w.next
	distrusted := w.distrusted > w.next-uint64(len(w.pending))
	w.rows.Unlock()
	if distrusted {
		return fault.New(fault.Unavailable, "the disk has refused to sync rows of the audit log; the next block has them")
	}
	for _, j := range journals {
		if err := j.file.Sync(); err != nil && !errors.Is(err, os.ErrClosed) { // closed: a block has its rows
			w.rows.Lock()
			w.distrusted = max(w.distrusted, next) // the system says once what it could not write, and forgets it
			w.rows.Unlock()
			return err
		}
	}
	if len(journals) == 0 {
		return nil
	}
	return syncDir(w.dir)
}

// openJournal sees to it that the last journal takes rows.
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

// cut are the rows that wait. What is appended from now on gets another journal, so that this one can
// go; not if one is left from before, because the disk took no block: they would be more and more.
func (w *Writer) cut() [][]byte {
	w.rows.Lock()
	defer w.rows.Unlock()
	if len(w.journals) == 1 && len(w.pending) > 0 {
		w.writing = false
	}
	return slices.Clone(w.pending)
}

// sealed forgets the first rows that wait, and the journals that have no others: a block has them.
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

// readJournals takes up the rows that no block has.
func (w *Writer) readJournals() error {
	entries, err := os.ReadDir(w.dir)
	if err != nil {
		return err
	}
	for _, e := range entries { // sorted, and names are as long as each other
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

// readJournal takes up the rows of the journal that begins with first.
func (w *Writer) readJournal(path string, first uint64) error {
	if first > w.next { // blocks are gone that were there: these rows cannot follow
		return os.Rename(path, path+lostSuffix)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	for len(w.pending) > 0 && w.next > first { // the journal before has what a failed Append has left there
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
			break // its end, or where a write was cut off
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
	if j.last == 0 { // blocks have all its rows
		return errors.Join(f.Close(), os.Remove(path))
	}
	w.journals = append(w.journals, j)
	return nil
}

// appendFramed adds an encoded row to what is written to a journal.
func (d Disk) appendFramed(frames, row []byte) ([]byte, error) {
	stored, err := d.storeRow(row)
	frames = binary.BigEndian.AppendUint32(frames, uint32(len(stored)))
	frames = binary.BigEndian.AppendUint32(frames, crc32.Checksum(stored, castagnoli))
	return append(frames, stored...), err
}

// readFramed is the next row of a journal.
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
