package auditstore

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
	"github.com/mcpraft/mcpraft/internal/storage/durable"
)

// Measure calls tally for each segment of the chain in dir, with the ciphertext of its first block
// and the segment's size. The ciphertext is nil if the block is not encrypted. Unreadable segments
// are skipped.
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
		_ = s.close() // read-only
	}
}

// Resealed describes the work done by one call to Reseal.
type Resealed struct {
	Segment           string // segment that was examined; "" if none is left
	Examined, Written int64  // bytes
}

// Reseal examines the segment that follows the path after, and rewrites it if any block does not
// match the current encryption mode and key. If after is "", Reseal processes the journals and the
// first segment. Corrupt data is left unchanged.
func (w *Writer) Reseal(after string) (r Resealed, err error) {
	if after == "" {
		if err := w.resealJournals(); err != nil {
			return r, err
		}
	}
	w.files.Lock() // wait for any block that is being written with the old key
	paths, err := segmentsOf(w.dir)
	w.files.Unlock()
	if i := slices.IndexFunc(paths, func(path string) bool { return path > after }); i >= 0 && err == nil {
		r.Segment = paths[i]
		r.Examined, r.Written, err = w.resealSegment(paths[i], i == len(paths)-1)
	}
	return r, errors.Join(err, durable.SyncDir(durable.OS, w.dir))
}

// Reseal is like Writer.Reseal, for a chain that is not open. Unlike Open, it accepts the segments of
// any cluster, and does not remove journals that it cannot decrypt.
func (d Disk) Reseal(dir, after string) (Resealed, error) {
	w := &Writer{disk: d, dir: dir}
	if err := w.removeUnfinished(); err != nil {
		return Resealed{}, err
	}
	return w.Reseal(after)
}

func (w *Writer) resealSegment(path string, newest bool) (examined, written int64, err error) {
	w.retentionMu.Lock()
	defer w.retentionMu.Unlock()
	if newest { // it may be open for writing
		w.files.Lock()
		defer w.files.Unlock()
		if err := w.closeSegment(); err != nil {
			return 0, 0, err
		}
	}
	s, err := openSegment(path)
	if errors.Is(err, fs.ErrNotExist) { // just removed by retention
		return 0, 0, nil
	}
	if s == nil {
		return 0, 0, err
	}
	defer func() { _ = s.close() }() // read-only
	changes, err := w.disk.staleBlocks(s)
	if err != nil || len(changes) == 0 {
		return s.size, 0, err
	}
	return s.size, s.size, rewriteSegment(path, changes)
}

// staleBlocks returns the changes needed to rewrite a segment with the current key.
func (d Disk) staleBlocks(s *segmentReader) (changes []change, err error) {
	for {
		b, err := s.next(nil)
		switch {
		case errors.Is(err, io.EOF):
			return changes, nil
		case s.failure != nil: // later blocks may be intact and still need the old key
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
		changes = append(changes, change{s.blockOffset, s.offset, b})
	}
}

// resealJournals rewrites the journals with the current key. It blocks Append, which is acceptable
// because a journal holds about one second of events.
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
	if err != nil || !stale || len(frames) == 0 { // an unreadable journal can need the keys of another node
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
		err = os.Rename(f.Name(), path) // f stays open as the journal, even if the directory cannot be synced
	}
	if err != nil {
		return errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	i := slices.IndexFunc(w.journals, func(j *journal) bool { return j.path == path })
	if i < 0 {
		return f.Close()
	}
	former := w.journals[i]
	w.journals[i] = &journal{path: path, file: f, size: int64(len(frames)), last: former.last} // a new struct, because Sync may be using the old one
	return errors.Join(durable.SyncDir(durable.OS, w.dir), former.file.Close())
}

// reframe re-encodes the journal at path with the current key, and reports whether the file is
// stale.
func (d Disk) reframe(path string) (frames []byte, stale bool, err error) {
	data, err := os.ReadFile(path) // at most maxWaiting plus one Append
	if err != nil {
		return nil, false, err
	}
	for r := bytes.NewReader(data); ; {
		row, err := readFramed(r)
		if err != nil { // end of the file, or a torn write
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
