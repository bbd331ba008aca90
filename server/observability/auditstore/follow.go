package auditstore

import (
	"errors"
	"io"
	"io/fs"
	"iter"
	"os"
	"slices"
)

// A Follower reads each block of a chain once while a Writer extends the chain. It remembers its
// position, so polling reads only new data. It is not safe for concurrent use.
type Follower struct {
	disk   Disk
	dir    string
	row    uint64      // blocks that end at or before this event are skipped
	path   string      // segment last read; "" if none
	file   os.FileInfo // identity of that file, which Erase may replace
	offset int64       // offset of its next block
}

// Follow returns a Follower that starts after event number row of the chain in dir.
func (d Disk) Follow(dir string, row uint64) *Follower { return &Follower{disk: d, dir: dir, row: row} }

// Blocks yields the blocks that contain events not yet yielded. It yields an error once for each
// corrupt region and then continues.
func (f *Follower) Blocks() iter.Seq2[*Block, error] {
	return func(yield func(*Block, error) bool) {
		paths, err := segmentsOf(f.dir)
		if err != nil {
			yield(nil, err)
			return
		}
		for _, path := range paths[f.start(paths):] {
			if !f.segment(path, yield) {
				return
			}
		}
	}
}

// start returns the index of the first segment in paths that may contain new blocks.
func (f *Follower) start(paths []string) int {
	if f.path != "" {
		i, _ := slices.BinarySearch(paths, f.path) // not found if it was trimmed
		return i
	}
	for i, path := range slices.Backward(paths) {
		s, err := openSegment(path)
		if s != nil {
			_ = s.close() // read-only
		}
		if err == nil && s.former.First+s.former.Rows <= f.row+1 {
			return i
		}
	}
	return 0
}

// segment yields the new blocks of one segment. It returns false if yield stopped the iteration.
func (f *Follower) segment(path string, yield func(*Block, error) bool) bool {
	s, err := openSegment(path)
	if errors.Is(err, fs.ErrNotExist) { // just removed by retention
		return true
	}
	if s == nil {
		return yield(nil, err)
	}
	defer func() { _ = s.close() }() // read-only
	if s.truncated {                 // the segment is still being created
		return true
	}
	info, e := s.file.Stat()
	if e != nil {
		return yield(nil, e)
	}
	if path == f.path && os.SameFile(info, f.file) && f.offset <= s.size {
		s.offset = f.offset
		s.buf.Reset(io.NewSectionReader(s.file, s.offset, s.size-s.offset))
		err = nil // already reported
	}
	f.path, f.file, f.offset = path, info, s.offset
	if err != nil && !yield(nil, err) {
		return false
	}
	for {
		b, err := s.nextOpened(f.disk, func(h *Head) bool { return h.Last() > f.row })
		if errors.Is(err, io.EOF) { // possibly in the middle of a block that is being written
			return true
		}
		f.offset = s.offset
		if err == nil {
			f.row = b.Last()
		}
		if !yield(b, err) {
			return false
		}
	}
}
