package trail

import (
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Span is a segment of a chain, and the first of its blocks that is whole; the zero Head: none is.
type Span struct {
	Path  string
	First Head
}

// Spans are the segments of the chain in dir, oldest first.
func Spans(dir string) ([]Span, error) {
	paths, err := segmentsOf(dir)
	spans := make([]Span, 0, len(paths))
	for _, path := range paths {
		first, _, err := firstBlock([]string{path})
		if err != nil {
			return spans, err
		}
		spans = append(spans, Span{path, first})
	}
	return spans, err
}

// Last is the newest block of spans.
func Last(spans []Span) (last Head, err error) {
	for _, span := range slices.Backward(spans) {
		s, err := Plain.OpenSegment(span.Path, func(h *Head) bool { last = *h; return false }) // heads are never sealed
		if err != nil {
			return last, err
		}
		if err := s.Close(); err != nil || last.Number > 0 {
			return last, err
		}
	}
	return last, nil
}

// A Spot is where a Segment has a block.
type Spot struct {
	From, To int64 // time of its earliest and latest row, µs since 1970
	offset   int64
}

// A Segment is one file of a chain whose blocks are read in any order, also by several at once. What
// is removed or written anew meanwhile stays readable until Close.
type Segment struct {
	disk   Disk
	reader *segmentReader
	Spots  []Spot // of the blocks that are wanted, oldest first
	Err    error  // what is damaged
}

// OpenSegment reads the heads of all blocks of a segment.
func (d Disk) OpenSegment(path string, want func(*Head) bool) (*Segment, error) {
	r, err := openSegment(path)
	if r == nil {
		return nil, err
	}
	s := &Segment{disk: d, reader: r, Err: err}
	note := func(h *Head) bool {
		if want(h) {
			s.Spots = append(s.Spots, Spot{h.From, h.To, r.offset})
		}
		return false
	}
	for {
		_, err := r.next(note)
		if errors.Is(err, io.EOF) {
			return s, nil
		}
		s.Err = err
	}
}

// Read reads the block at p.
func (s *Segment) Read(p Spot) (*Block, error) {
	start := make([]byte, len(blockMagic)+8)
	if _, err := s.reader.file.ReadAt(start, p.offset); err != nil {
		return nil, err
	}
	lengths := start[len(blockMagic):]
	size := int64(fixedHead) + int64(binary.BigEndian.Uint32(lengths)) + 4 + int64(binary.BigEndian.Uint32(lengths[4:]))
	if size > s.reader.size-p.offset {
		return nil, at(s.reader.path, p.offset, damaged("a block was altered after its head was read"))
	}
	raw := make([]byte, size)
	if _, err := s.reader.file.ReadAt(raw, p.offset); err != nil {
		return nil, err
	}
	b, err := ParseBlock(raw)
	if err == nil {
		b, err = s.disk.open(b)
	}
	if fault.Of(err) == fault.Integrity {
		return nil, at(s.reader.path, p.offset, err)
	}
	return b, err
}

// Close frees the file.
func (s *Segment) Close() error { return s.reader.close() }
