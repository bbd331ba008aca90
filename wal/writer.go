package wal

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"io"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// The sealed data that follows the header (docs/format/segment.md):
//
//	entry   kind u8, index and term as uvarints (deltas from the previous entry),
//	        log time u64, length as uvarint, data
//	…
//	footer  0 u8, last index u64, last log time u64, entries u64, SHA-256 of the
//	        entries [32]
const (
	footerKind  = 0
	footerBytes = 8 + 8 + 8 + sha256.Size

	// MaxEntryBytes is the maximum size of an entry's data. An envelope is at most 256 KiB.
	MaxEntryBytes = 1 << 20
)

// A Footer summarizes the contents of a segment.
type Footer struct {
	Last     uint64         // last index covered; at or after the last entry
	LastTime record.LogTime // highest log time among the entries and Header.FirstTime
	Count    uint64         // number of entries
	Digest   [sha256.Size]byte
}

// orderChecker validates a sequence of entries for both Writer and Reader.
type orderChecker struct {
	index, term uint64
	footer      Footer // running totals, without Last and Digest
}

func newOrder(h Header) orderChecker {
	return orderChecker{index: h.First - 1, footer: Footer{LastTime: h.FirstTime}}
}

func (o *orderChecker) next(e Entry) error {
	switch {
	case e.Index <= o.index:
		return fault.New(fault.Invalid, "entry %d cannot follow index %d", e.Index, o.index)
	case e.Term < o.term:
		return fault.New(fault.Invalid, "entry %d has term %d, which is lower than term %d", e.Index, e.Term, o.term)
	case e.Kind != Commands && e.Kind != Configuration:
		return fault.New(fault.Invalid, "entry %d has the unknown kind %d", e.Index, e.Kind)
	case len(e.Data) > MaxEntryBytes:
		return fault.New(fault.TooLarge, "entry %d has %d bytes, the limit is %d", e.Index, len(e.Data), MaxEntryBytes)
	}
	o.index, o.term = e.Index, e.Term
	o.footer.LastTime = max(o.footer.LastTime, e.LogTime)
	o.footer.Count++
	return nil
}

// A Writer writes one segment. It is not safe for concurrent use.
type Writer struct {
	header Header
	order  orderChecker
	stored *hashingWriter
	sealed *seal.Writer
	plain  *bufio.Writer // writes to sealed and digest
	digest hash.Hash
	buf    []byte
	bytes  int64
}

// hashingWriter counts and hashes the stored bytes.
type hashingWriter struct {
	w    io.Writer
	hash hash.Hash
	n    int64
}

func (m *hashingWriter) Write(p []byte) (int, error) {
	n, err := m.w.Write(p)
	m.hash.Write(p[:n])
	m.n += int64(n)
	return n, err
}

// NewWriter starts a segment in w, sealed according to p. The stored bytes differ each time, even
// for the same entries, but the digest of the entries does not.
func NewWriter(w io.Writer, p seal.Policy, h Header) (*Writer, error) {
	if err := h.Validate(); err != nil {
		return nil, err
	}
	stored := &hashingWriter{w: w, hash: sha256.New()}
	if _, err := stored.Write(h.encode()); err != nil {
		return nil, err
	}
	sealed, err := p.NewWriter(stored, h.context())
	if err != nil {
		return nil, err
	}
	digest := sha256.New()
	plain := bufio.NewWriterSize(io.MultiWriter(digest, sealed), 32<<10)
	return &Writer{header: h, order: newOrder(h), stored: stored, sealed: sealed, plain: plain, digest: digest}, nil
}

// Append adds an entry. Its index must be higher than the previous entry's, and its term must not
// be lower. After an Invalid or TooLarge error, the segment is unchanged. After any other error, it
// is unusable.
func (w *Writer) Append(e Entry) error {
	index, term := w.order.index, w.order.term
	if err := w.order.next(e); err != nil {
		return err
	}
	w.buf = append(w.buf[:0], byte(e.Kind))
	w.buf = binary.AppendUvarint(w.buf, e.Index-index)
	w.buf = binary.AppendUvarint(w.buf, e.Term-term)
	w.buf = binary.BigEndian.AppendUint64(w.buf, uint64(e.LogTime))
	w.buf = binary.AppendUvarint(w.buf, uint64(len(e.Data)))
	w.bytes += int64(len(w.buf) + len(e.Data))
	if _, err := w.plain.Write(w.buf); err != nil {
		return err
	}
	_, err := w.plain.Write(e.Data)
	return err
}

// Bytes returns the number of bytes appended, before compression.
func (w *Writer) Bytes() int64 { return w.bytes }

// Count returns the number of entries appended.
func (w *Writer) Count() uint64 { return w.order.footer.Count }

// A Segment describes a finished segment.
type Segment struct {
	Header Header
	Footer Footer
	Hash   [sha256.Size]byte // SHA-256 of the whole stored object
	Size   int64             // size of the stored object, in bytes
}

// Ref returns the Ref that names s.
func (s Segment) Ref() Ref {
	return Ref{
		Cluster: s.Header.Cluster, Timeline: s.Header.Timeline, Sequence: s.Header.Sequence,
		First: s.Header.First, Last: s.Footer.Last, FirstTime: record.LogTimeAt(s.Header.FirstTime.Time()),
		Tag: TagOf(s.Hash), Previous: TagOf(s.Header.Previous), Size: s.Size,
	}
}

// Finish ends the segment at index last. That is the index of the last entry, or a later index if
// the following entries were not archived. Finish does not close the underlying writer.
func (w *Writer) Finish(last uint64) (Segment, error) {
	if last < w.order.index || last < w.header.First {
		return Segment{}, fault.New(fault.Invalid, "a segment that starts at index %d cannot end at %d: it already has an entry at index %d", w.header.First, last, w.order.index)
	}
	if err := w.plain.Flush(); err != nil {
		return Segment{}, err
	}
	footer := w.order.footer
	footer.Last = last
	w.digest.Sum(footer.Digest[:0])
	if _, err := w.sealed.Write(footer.encode()); err != nil {
		return Segment{}, err
	}
	if err := w.sealed.Close(); err != nil {
		return Segment{}, err
	}
	s := Segment{Header: w.header, Footer: footer, Size: w.stored.n}
	w.stored.hash.Sum(s.Hash[:0])
	return s, nil
}

func (f Footer) encode() []byte {
	b := []byte{footerKind}
	b = binary.BigEndian.AppendUint64(b, f.Last)
	b = binary.BigEndian.AppendUint64(b, uint64(f.LastTime))
	b = binary.BigEndian.AppendUint64(b, f.Count)
	return append(b, f.Digest[:]...)
}

// decodeFooter decodes the part of a footer that follows its kind byte.
func decodeFooter(b *[footerBytes]byte) (f Footer) {
	f.Last = binary.BigEndian.Uint64(b[0:])
	f.LastTime = record.LogTime(binary.BigEndian.Uint64(b[8:]))
	f.Count = binary.BigEndian.Uint64(b[16:])
	copy(f.Digest[:], b[24:])
	return f
}
