package trail

import (
	"errors"
	"io"
	"os"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// Floor is the oldest block that the chain in dir has: its number, and the hash that it follows.
func Floor(dir string) (number uint64, former Head, err error) {
	paths, err := segmentsOf(dir)
	if err != nil || len(paths) == 0 {
		return 0, Head{}, err
	}
	s, err := openSegment(paths[0])
	if s == nil {
		return 0, Head{}, err
	}
	if s.cut {
		return 0, Head{}, s.close()
	}
	return s.former.Number + 1, s.former, errors.Join(err, s.close())
}

// Size is how many bytes the segments of the chain in dir have.
func Size(dir string) (total int64, err error) {
	paths, err := segmentsOf(dir)
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			total += info.Size()
		}
	}
	return total, err
}

// Trim removes whole segments, the oldest first, while may says so of one: by the head of the block
// that follows it, and how many bytes there are. The newest that has a block stays.
func (w *Writer) Trim(may func(next Head, total int64) bool) (removed int, err error) {
	w.keeping.Lock()
	defer w.keeping.Unlock()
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

// firstBlock is the head of the first block in segments; what is damaged is passed over.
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

// Erase takes out the rows of blocks that match wants gone, not those that wait for a block. Their
// hashes stay, and the chain whole. If users are given, by the record.ErasureOf each, only blocks are
// looked at that may have rows of theirs. What is damaged stays as it is, and is said when all else is done.
func (w *Writer) Erase(match func(*Row) bool, users ...record.Hash) (erased uint64, err error) {
	w.keeping.Lock()
	defer w.keeping.Unlock()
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
	w.files.Lock() // what is left may be written to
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
	if e.erased > 0 {
		err = syncDir(w.dir)
	}
	return e.erased, errors.Join(err, e.damage)
}

type eraser struct {
	disk   Disk
	match  func(*Row) bool
	users  []record.Hash
	erased uint64
	damage error // the first
}

// wants reports whether a block can have rows that are to go.
func (e *eraser) wants(h *Head) bool {
	return len(e.users) == 0 || slices.ContainsFunc(e.users, h.MayHave)
}

// A change is a block that takes the place of what a segment has there.
type change struct {
	from, to int64
	block    *Block
}

// segment writes a segment anew beside the old one, and puts it in its place, if it has rows that are to go.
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
		changes = append(changes, change{s.begin, s.offset, b})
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
		e.damage = fault.New(fault.Integrity, "rows that are damaged cannot be erased: %v", err).WithHint("mcpraft audit verify says what is damaged")
	}
}

// rewriteSegment puts a segment with changes in the place of the one that is there.
func rewriteSegment(path string, changes []change) (err error) {
	old, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = old.Close() }() // was only read
	f, err := os.OpenFile(path+newSuffix, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	at := int64(0)
	for _, c := range changes {
		if _, err = io.Copy(f, io.NewSectionReader(old, at, c.from-at)); err != nil {
			break
		}
		if _, err = f.Write(c.block.raw); err != nil {
			break
		}
		at = c.to
	}
	if err == nil {
		_, err = io.Copy(f, io.NewSectionReader(old, at, 1<<62-at))
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return os.Rename(f.Name(), path)
}

// erase puts hashes in the place of the rows that match wants gone.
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
				return 0, damaged("a row of %v does not decode", b)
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
