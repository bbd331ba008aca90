package trail

import (
	"errors"
	"io"
	"io/fs"
	"iter"
	"os"
	"slices"
)

// A Follower goes through the blocks of a chain, each once, while a Writer makes it longer. It
// remembers where it is, so that a look for new ones reads nothing else. One goroutine uses it.
type Follower struct {
	disk   Disk
	dir    string
	row    uint64      // blocks that end with it, or before, are passed over
	path   string      // of the segment that was read last; "": none
	file   os.FileInfo // of it: erasing rows puts another file in its place
	offset int64       // where its next block begins
}

// Follow begins behind a row of the chain in dir.
func (d Disk) Follow(dir string, row uint64) *Follower { return &Follower{disk: d, dir: dir, row: row} }

// Blocks lists the blocks that have rows behind those that were listed before. What is damaged comes
// as an error, once, and what follows it after that.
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

// start is the first of paths that can have something new.
func (f *Follower) start(paths []string) int {
	if f.path != "" {
		i, _ := slices.BinarySearch(paths, f.path) // not there: it was trimmed
		return i
	}
	for i, path := range slices.Backward(paths) {
		s, err := openSegment(path)
		if s != nil {
			_ = s.close() // was only read
		}
		if err == nil && s.former.First+s.former.Rows <= f.row+1 {
			return i
		}
	}
	return 0
}

// segment lists the new blocks of one segment; false: that was enough.
func (f *Follower) segment(path string, yield func(*Block, error) bool) bool {
	s, err := openSegment(path)
	if errors.Is(err, fs.ErrNotExist) { // old rows have just been removed
		return true
	}
	if s == nil {
		return yield(nil, err)
	}
	defer func() { _ = s.close() }() // was only read
	if s.cut {                       // it is just being begun
		return true
	}
	info, e := s.file.Stat()
	if e != nil {
		return yield(nil, e)
	}
	if path == f.path && os.SameFile(info, f.file) && f.offset <= s.size {
		s.offset = f.offset
		s.buf.Reset(io.NewSectionReader(s.file, s.offset, s.size-s.offset))
		err = nil // was told before
	}
	f.path, f.file, f.offset = path, info, s.offset
	if err != nil && !yield(nil, err) {
		return false
	}
	for {
		b, err := s.nextOpened(f.disk, func(h *Head) bool { return h.Last() > f.row })
		if errors.Is(err, io.EOF) { // perhaps in the midst of a block that is being written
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
