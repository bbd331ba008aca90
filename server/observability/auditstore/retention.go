package auditstore

import (
	"errors"
	"io"
	"os"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
)

// Floor returns the number of the oldest block of the chain in dir, and a Head with the hash of its
// predecessor.
func Floor(dir string) (number uint64, former Head, err error) {
	paths, err := segmentsOf(dir)
	if err != nil || len(paths) == 0 {
		return 0, Head{}, err
	}
	s, err := openSegment(paths[0])
	if s == nil {
		return 0, Head{}, err
	}
	if s.truncated {
		return 0, Head{}, s.close()
	}
	return s.former.Number + 1, s.former, errors.Join(err, s.close())
}

// Size returns the total size in bytes of the segments of the chain in dir.
func Size(dir string) (total int64, err error) {
	paths, err := segmentsOf(dir)
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			total += info.Size()
		}
	}
	return total, err
}

// Trim removes whole segments, oldest first, as long as may returns true. may receives the header
// of the first block after the segment and the current total size. The last segment that contains a
// block is never removed.
func (w *Writer) Trim(may func(next Head, total int64) bool) (removed int, err error) {
	w.retentionMu.Lock()
	defer w.retentionMu.Unlock()
	paths, err := segmentsOf(w.dir)
	if err != nil {
		return 0, err
	}
	total, err := Size(w.dir)
	if err != nil {
		return 0, err
	}
	for i, path := range paths {
		next, found, err := firstBlock(paths[i+1:])
		if err != nil || !found || !may(next, total) {
			return removed, err
		}
		info, err := os.Stat(path)
		if err != nil {
			return removed, err
		}
		if err := os.Remove(path); err != nil {
			return removed, err
		}
		total -= info.Size()
		removed++
	}
	return removed, nil
}

// OldestEndsBefore reports whether the oldest segment has no event from the time t on, in Unix microseconds.
func (w *Writer) OldestEndsBefore(t int64) bool {
	paths, err := segmentsOf(w.dir)
	later := func(s *segmentReader) (*Block, error) { return s.next(func(h *Head) bool { return h.To >= t }) }
	return err == nil && len(paths) > 0 && readSegment(paths[0], later, func(_ *Block, err error) bool { return fault.Of(err) == fault.Integrity })
}

// firstBlock returns the header of the first intact block in the given segments.
func firstBlock(paths []string) (h Head, found bool, err error) {
	for _, path := range paths {
		readSegment(path, func(s *segmentReader) (*Block, error) { return s.next(nil) }, func(b *Block, e error) bool {
			if e == nil {
				h, found = b.Head, true
			} else if fault.Of(e) != fault.Integrity {
				err = e
			}
			return !found && err == nil
		})
		if found || err != nil {
			return h, found, err
		}
	}
	return h, false, nil
}

// Erase removes the events for which match returns true from all blocks. It does not affect pending
// events. The hashes of erased events remain, so the chain stays intact. If users are given, as
// record.ErasureOf hashes, Erase examines only the blocks that may contain their events. It leaves
// corrupt data unchanged and reports it after processing everything else.
func (w *Writer) Erase(match func(*Row) bool, users ...record.Hash) (erased uint64, err error) {
	w.retentionMu.Lock()
	defer w.retentionMu.Unlock()
	paths, err := segmentsOf(w.dir)
	if err != nil {
		return 0, err
	}
	e := eraser{disk: w.disk, match: match, users: users}
	for _, path := range paths[:max(0, len(paths)-1)] {
		if err := e.segment(path); err != nil {
			return e.erased, err
		}
	}
	w.files.Lock() // the remaining segments may be written to
	defer w.files.Unlock()
	if err := w.closeSegment(); err != nil {
		return e.erased, err
	}
	now, err := segmentsOf(w.dir)
	if err != nil {
		return e.erased, err
	}
	for _, path := range now[max(0, len(paths)-1):] {
		if err := e.segment(path); err != nil {
			return e.erased, err
		}
	}
	return e.erased, e.damage
}

type eraser struct {
	disk   Disk
	match  func(*Row) bool
	users  []record.Hash
	erased uint64
	damage error // first corruption found
}

// wants reports whether a block may contain events to erase.
func (e *eraser) wants(h *Head) bool {
	return len(e.users) == 0 || slices.ContainsFunc(e.users, h.MayHave)
}

// A change replaces a byte range of a segment with a block.
type change struct {
	from, to int64
	block    *Block
}

// segment replaces a segment with a rewritten copy if it contains events to erase.
func (e *eraser) segment(path string) (err error) {
	s, err := openSegment(path)
	if s == nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	e.damaged(err)
	var changes []change
	var erased uint64
	for {
		b, err := s.nextOpened(e.disk, e.wants)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			e.damaged(err)
			continue
		}
		n, err := b.erase(e.match)
		if err != nil {
			e.damaged(err)
			continue
		}
		if n == 0 {
			continue
		}
		if b, err = e.disk.store(b); err != nil {
			return err
		}
		changes = append(changes, change{s.blockOffset, s.offset, b})
		erased += n
	}
	if len(changes) == 0 {
		return nil
	}
	if err := rewriteSegment(path, changes); err != nil {
		return err
	}
	e.erased += erased
	return nil
}

func (e *eraser) damaged(err error) {
	if e.damage == nil && err != nil {
		e.damage = fault.New(fault.Integrity, "cannot erase damaged audit events: %v", err).WithHint("run mcpraft audit verify to see the damage")
	}
}

// rewriteSegment atomically replaces a segment with a copy that has changes applied.
func rewriteSegment(path string, changes []change) error {
	old, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = old.Close() }() // read-only
	return durable.ReplaceWith(path, durable.Options{Suffix: newSuffix}, func(f *os.File) error {
		at := int64(0)
		for _, c := range changes {
			if _, err := io.Copy(f, io.NewSectionReader(old, at, c.from-at)); err != nil {
				return err
			}
			if _, err := f.Write(c.block.raw); err != nil {
				return err
			}
			at = c.to
		}
		_, err := io.Copy(f, io.NewSectionReader(old, at, 1<<62-at))
		return err
	})
}

// erase replaces the events for which match returns true with their hashes.
func (b *Block) erase(match func(*Row) bool) (erased uint64, err error) {
	var plain []byte
	users := newUserSet()
	defer users.release()
	for e, err := range b.entries() {
		if err != nil {
			return 0, err
		}
		if e.row != nil {
			row, err := parseRow(e.row)
			if err != nil {
				return 0, damaged("cannot decode an event in %v", b)
			}
			if match(&row) {
				e = entry{hash: hashOf(e.row)}
				erased++
			} else {
				users.add([]byte(row.User))
			}
		}
		plain = e.append(plain)
	}
	if erased > 0 {
		b.users = users.filter()
		b.pack(plain)
	}
	return erased, nil
}
