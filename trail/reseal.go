package trail

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Measure tells the size of each segment of the chain in dir, and what the data keys made of its first block; nil if
// that is plain. What cannot be read is passed over.
func Measure(dir string, tally func(sealed []byte, bytes int64)) {
	paths, _ := segmentsOf(dir)
	for _, path := range paths {
		s, _ := openSegment(path)
		if s == nil {
			continue
		}
		if b, err := s.next(nil); err == nil && isSealed(b.packed) {
			tally(b.packed[1:], s.size)
		} else if err == nil {
			tally(nil, s.size)
		}
		_ = s.close() // was only read
	}
}

// Resealed is what one call of Reseal did.
type Resealed struct {
	Segment           string // that it looked at; "": none is left
	Examined, Written int64  // bytes
}

// Reseal looks at the segment behind after, and writes it anew if it has blocks that are not stored as new
// ones would be. With "" it does so with the journals and the first segment. What is damaged stays as it is.
func (w *Writer) Reseal(after string) (r Resealed, err error) {
	if after == "" {
		if err := w.resealJournals(); err != nil {
			return r, err
		}
	}
	w.files.Lock() // waits for a block that was sealed by the former key
	paths, err := segmentsOf(w.dir)
	w.files.Unlock()
	if i := slices.IndexFunc(paths, func(path string) bool { return path > after }); i >= 0 && err == nil {
		r.Segment = paths[i]
		r.Examined, r.Written, err = w.resealSegment(paths[i], i == len(paths)-1)
	}
	return r, errors.Join(err, syncDir(w.dir))
}

func (w *Writer) resealSegment(path string, newest bool) (examined, written int64, err error) {
	w.keeping.Lock()
	defer w.keeping.Unlock()
	if newest { // it may be written to
		w.files.Lock()
		defer w.files.Unlock()
		if err := w.closeSegment(); err != nil {
			return 0, 0, err
		}
	}
	s, err := openSegment(path)
	if errors.Is(err, fs.ErrNotExist) { // old rows have just been removed
		return 0, 0, nil
	}
	if s == nil {
		return 0, 0, err
	}
	defer func() { _ = s.close() }() // was only read
	changes, err := w.disk.staleBlocks(s)
	if err != nil || len(changes) == 0 {
		return s.size, 0, err
	}
	return s.size, s.size, rewriteSegment(path, changes)
}

// staleBlocks are the changes that bring a segment to the current key.
func (d Disk) staleBlocks(s *segmentReader) (changes []change, err error) {
	for {
		b, err := s.next(nil)
		switch {
		case errors.Is(err, io.EOF):
			return changes, nil
		case s.failure != nil: // blocks behind it are whole, and must not lose their key
			return nil, err
		case err != nil || !d.stale(b.packed):
			continue
		}
		if b, err = d.open(b); fault.Of(err) == fault.Integrity {
			continue
		}
		if err == nil {
			b, err = d.store(b)
		}
		if err != nil {
			return nil, err
		}
		changes = append(changes, change{s.begin, s.offset, b})
	}
}

// resealJournals holds up Append: a journal has the rows of about a second.
func (w *Writer) resealJournals() error {
	w.rows.Lock()
	defer w.rows.Unlock()
	entries, err := os.ReadDir(w.dir)
	for _, e := range entries {
		if err == nil && strings.HasPrefix(e.Name(), journalPrefix) && !strings.HasSuffix(e.Name(), newSuffix) {
			err = w.resealJournal(filepath.Join(w.dir, e.Name()))
		}
	}
	return err
}

func (w *Writer) resealJournal(path string) error {
	frames, stale, err := w.disk.reframe(path)
	if err != nil || !stale {
		return err
	}
	f, err := os.OpenFile(path+newSuffix, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if _, err = f.Write(frames); err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	i := slices.IndexFunc(w.journals, func(j *journal) bool { return j.path == path })
	if i < 0 {
		return f.Close()
	}
	former := w.journals[i]
	w.journals[i] = &journal{path: path, file: f, size: int64(len(frames)), last: former.last} // another one: Sync may be using the former
	return errors.Join(syncDir(w.dir), former.file.Close())
}

// reframe is the journal at path as it would be written now, and whether it is otherwise.
func (d Disk) reframe(path string) (frames []byte, stale bool, err error) {
	data, err := os.ReadFile(path) // at most maxWaiting, and one Append
	if err != nil {
		return nil, false, err
	}
	for r := bytes.NewReader(data); ; {
		row, err := readFramed(r)
		if err != nil { // its end, or where a write was cut off
			return frames, stale, nil
		}
		stale = stale || d.stale(row)
		if row, err = d.openRow(row); err != nil {
			return frames, stale, nil //nolint:nilerr // as for a reader, it ends at damage
		}
		if frames, err = d.appendFramed(frames, row); err != nil {
			return nil, false, err
		}
	}
}
