package auditstore

import (
	"errors"
	"io"
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Span is a segment of a chain and the header of its first intact block. First is zero if the
// segment has no intact block.
type Span struct {
	Path  string
	First Head
}

// Spans returns the segments of the chain in dir, oldest first.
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

// Last returns the header of the last block in spans.
func Last(spans []Span) (last Head, err error) {
	for _, span := range slices.Backward(spans) {
		s, err := Plain.OpenSegment(span.Path, func(h *Head) bool { last = *h; return false }) // headers are never encrypted
		if err != nil {
			return last, err
		}
		if err := s.Close(); err != nil || last.Number > 0 {
			return last, err
		}
	}
	return last, nil
}

// A Spot is the location of a block in a Segment.
type Spot struct {
	From, To     int64 // times of the earliest and latest events, in Unix microseconds
	offset, size int64
}

// A Segment provides concurrent random access to the blocks in one file of a chain. The data stays
// readable until Close, even if the file is removed or rewritten.
type Segment struct {
	disk    Disk
	reader  *segmentReader
	batch   *Batch   // receives the next block
	Spots   []Spot   // the selected blocks, oldest first
	Batches []*Batch // the same blocks, grouped
	Err     error    // corruption found in the file, if any
}

// OpenSegment reads all block headers of a segment and selects the blocks for which want returns
// true.
func (d Disk) OpenSegment(path string, want func(*Head) bool) (*Segment, error) {
	r, err := openSegment(path)
	if r == nil {
		return nil, err
	}
	s := &Segment{disk: d, reader: r, Err: err}
	note := func(h *Head) bool {
		s.add(h, want(h))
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
	raw := make([]byte, p.size)
	if _, err := s.reader.file.ReadAt(raw, p.offset); err != nil {
		return nil, err
	}
	return s.parse(p, raw)
}

func (s *Segment) parse(p Spot, raw []byte) (*Block, error) {
	b, err := ParseBlock(raw)
	if err == nil {
		b, err = s.disk.open(b)
	}
	if fault.Of(err) == fault.Integrity {
		return nil, at(s.reader.path, p.offset, err)
	}
	return b, err
}

// Close closes the file.
func (s *Segment) Close() error { return s.reader.close() }
