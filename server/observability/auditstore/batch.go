package auditstore

import "slices"

// A batch is full when it reaches either limit.
const (
	batchRows  = 256
	batchBytes = 64 << 10
)

// A Batch is a run of adjacent blocks that is read with one system call. Its bounds in the file do
// not depend on which blocks are selected.
type Batch struct {
	From, To int64  // times of the earliest and latest events in Spots
	Spots    []Spot // the selected blocks

	offset, size int64
	rows         uint64
	blocks       int
}

func (b *Batch) full() bool { return b.rows >= batchRows || b.size >= batchBytes }

// Complete reports whether all blocks of b are selected, and no later block can join them.
func (b *Batch) Complete() bool { return b.full() && len(b.Spots) == b.blocks }

// add records the block at the reader's position.
func (s *Segment) add(h *Head, selected bool) {
	r, b := s.reader, s.batch
	if b == nil || b.full() || b.offset+b.size != r.offset {
		b = &Batch{offset: r.offset}
		s.batch = b
	}
	b.size, b.rows, b.blocks = b.size+r.blockSize, b.rows+h.Rows, b.blocks+1
	if !selected {
		return
	}
	if len(b.Spots) == 0 {
		b.From, b.To, s.Batches = h.From, h.To, append(s.Batches, b)
	}
	s.Spots = append(s.Spots, Spot{h.From, h.To, r.offset, r.blockSize})
	b.From, b.To, b.Spots = min(b.From, h.From), max(b.To, h.To), s.Spots[len(s.Spots)-len(b.Spots)-1:]
}

// ReadBatch calls use with the stored bytes of b, and a function that returns the block at one of
// b.Spots. The bytes and the blocks are valid until use returns. After an I/O error, stored is nil
// and read tries each block separately.
func (s *Segment) ReadBatch(b *Batch, use func(stored []byte, read func(Spot) (*Block, error))) {
	buf := plaintextPool.Get().(*[]byte)
	defer plaintextPool.Put(buf)
	*buf = slices.Grow((*buf)[:0], int(b.size))[:b.size]
	if _, err := s.reader.file.ReadAt(*buf, b.offset); err != nil {
		use(nil, s.Read)
		return
	}
	use(*buf, func(p Spot) (*Block, error) { return s.parse(p, (*buf)[p.offset-b.offset:][:p.size]) })
}
