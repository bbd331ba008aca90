package wal

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"hash"
	"io"
	"iter"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// A Reader reads and verifies one untrusted segment. Its memory use is bounded regardless of the
// segment's size. It is not safe for concurrent use.
//
// Every entry returned before an error has been verified, so a recovery that stops at corruption
// can restore everything before it.
type Reader struct {
	header Header
	footer Footer
	order  orderChecker
	stored *hashedReader
	plain  *bufio.Reader
	digest hash.Hash // hash of plain, excluding the footer
	want   *Ref      // the expected segment; nil accepts any
	err    error
}

// hashedReader hashes and counts the bytes read through it.
type hashedReader struct {
	r    io.Reader
	hash hash.Hash
	n    int64
}

func (h *hashedReader) Read(p []byte) (int, error) {
	n, err := h.r.Read(p)
	h.hash.Write(p[:n])
	h.n += int64(n)
	return n, err
}

// NewReader returns a Reader for a segment that spans all of src and can be opened with any key in
// ring.
func NewReader(src io.Reader, ring seal.Ring) (*Reader, error) { return newReader(src, ring, nil) }

func newReader(src io.Reader, ring seal.Ring, want *Ref) (*Reader, error) {
	r := &Reader{stored: &hashedReader{r: src, hash: sha256.New()}, digest: sha256.New(), want: want}
	var err error
	if r.header, err = ReadHeader(r.stored); err != nil {
		return nil, r.explain(err)
	}
	if want != nil && !want.names(r.header) {
		return nil, r.damage(fault.New(fault.Integrity, "it contains segment %d of timeline %s, starting at index %d", r.header.Sequence, r.header.Timeline, r.header.First))
	}
	sealed, err := ring.NewReader(r.stored, r.header.context())
	if err != nil {
		return nil, r.explain(err)
	}
	r.plain = bufio.NewReaderSize(sealed, 32<<10)
	r.order = newOrder(r.header)
	return r, nil
}

// names reports whether r matches the header h.
func (r Ref) names(h Header) bool {
	return r.Cluster == h.Cluster && r.Timeline == h.Timeline && r.Sequence == h.Sequence && r.First == h.First &&
		r.Previous == TagOf(h.Previous)
}

// Header returns the verified header.
func (r *Reader) Header() Header { return r.header }

// Footer returns the footer. It is valid only after Next has returned io.EOF.
func (r *Reader) Footer() Footer { return r.footer }

// Hash returns the SHA-256 of the stored bytes. It is valid only after Next has returned io.EOF.
func (r *Reader) Hash() (sum [sha256.Size]byte) {
	r.stored.hash.Sum(sum[:0])
	return sum
}

// Next returns the next entry, whose data belongs to the caller. It returns io.EOF after verifying
// the footer and reaching the end of the object. Corruption is reported as an Integrity error that
// names the lost indexes. Errors from the source are returned unchanged.
func (r *Reader) Next() (Entry, error) {
	if r.err != nil {
		return Entry{}, r.err
	}
	e, err := r.next()
	if err != nil && err != io.EOF {
		err = r.damage(err)
	}
	r.err = err
	return e, err
}

// Entries iterates over the remaining entries. An error, if any, is yielded last.
func (r *Reader) Entries() iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		for {
			e, err := r.Next()
			if err == io.EOF || !yield(e, err) || err != nil {
				return
			}
		}
	}
}

func (r *Reader) next() (Entry, error) {
	kind, err := r.plain.ReadByte()
	if err != nil {
		return Entry{}, shortened("the data before its footer", err)
	}
	if kind == footerKind {
		return Entry{}, r.end()
	}
	in := &hashedReader{r: r.plain, hash: r.digest}
	r.digest.Write([]byte{kind})
	e, err := readEntry(in, r.order)
	if err != nil {
		return Entry{}, shortened("an entry", err)
	}
	e.Kind = Kind(kind)
	if err := r.order.next(e); err != nil {
		return Entry{}, fault.New(fault.Integrity, "%v", err)
	}
	return e, nil
}

// readEntry reads the part of an entry that follows its kind byte.
func readEntry(r *hashedReader, o orderChecker) (e Entry, err error) {
	index, err := binary.ReadUvarint(r)
	if err != nil {
		return e, err
	}
	term, err := binary.ReadUvarint(r)
	if err != nil {
		return e, err
	}
	e.Index, e.Term = o.index+index, o.term+term
	if e.Index < o.index || e.Term < o.term {
		return e, fault.New(fault.Integrity, "index or term after %d is out of range", o.index)
	}
	var at [8]byte
	if _, err := io.ReadFull(r, at[:]); err != nil {
		return e, err
	}
	e.LogTime = record.LogTime(binary.BigEndian.Uint64(at[:]))
	n, err := binary.ReadUvarint(r)
	if err != nil {
		return e, err
	}
	if n > MaxEntryBytes {
		return e, fault.New(fault.Integrity, "entry %d has an invalid length of %d bytes", e.Index, n)
	}
	e.Data = make([]byte, n)
	_, err = io.ReadFull(r, e.Data)
	return e, err
}

// ReadByte implements io.ByteReader, for reading uvarints.
func (h *hashedReader) ReadByte() (byte, error) {
	var b [1]byte
	_, err := io.ReadFull(h, b[:])
	return b[0], err
}

// end verifies the footer and checks that the object ends after it.
func (r *Reader) end() error {
	var b [footerBytes]byte
	if _, err := io.ReadFull(r.plain, b[:]); err != nil {
		return shortened("its footer", err)
	}
	got, want := decodeFooter(&b), r.order.footer
	want.Last = max(got.Last, r.order.index, r.header.First)
	r.digest.Sum(want.Digest[:0])
	if got != want {
		return fault.New(fault.Integrity, "its footer does not match its entries: it lists %d entries up to index %d, but %d were read", got.Count, got.Last, want.Count)
	}
	if _, err := r.plain.ReadByte(); err != io.EOF {
		if err == nil {
			err = fault.New(fault.Integrity, "unexpected data after the footer")
		}
		return err
	}
	r.footer = got
	if r.want != nil && (r.want.Last != got.Last || r.want.Tag != TagOf(r.Hash())) {
		return fault.New(fault.Integrity, "its contents do not match its name (it ends at index %d, and its hash starts with %v)", got.Last, TagOf(r.Hash()))
	}
	return io.EOF
}

// explain distinguishes a segment that needs another binary or key from one whose header was
// corrupted to look that way. It does so by checking the hash in the segment's name.
func (r *Reader) explain(err error) error {
	k := fault.Of(err)
	if r.want == nil || k != fault.Unsupported && k != fault.Forbidden {
		return r.damage(err)
	}
	if _, readErr := io.Copy(io.Discard, r.stored); readErr != nil {
		return readErr
	}
	if TagOf(r.Hash()) != r.want.Tag {
		err = fault.New(fault.Integrity, "its SHA-256 does not match its name: the data was modified")
	} else if e := fault.As(err); e.Details["keys"] != "" {
		err = fault.New(k, "segment %d of timeline %s: %v", r.want.Sequence, r.want.Timeline, err).WithHint("%s", e.Hint).WithDetail("keys", e.Details["keys"])
	}
	return r.damage(err)
}

// damage adds the range of lost indexes to an Integrity error.
func (r *Reader) damage(err error) error {
	if fault.Of(err) != fault.Integrity {
		return err
	}
	what, first, last := "segment", r.header.First, uint64(0)
	if r.want != nil {
		what, first, last = r.want.String(), r.want.First, r.want.Last
	}
	if r.order.index >= first {
		first = r.order.index + 1
	}
	cost := "all entries from index %d onward are lost"
	args := []any{first}
	if last > 0 {
		cost, args = "indexes %d to %d are lost", append(args, last)
	}
	e := fault.New(fault.Integrity, what+" is damaged: %v; "+cost, append([]any{err}, args...)...)
	if first > 0 {
		e = e.WithHint("restore the earlier entries with --to-index %d; later points require a later backup", first-1)
	}
	return e
}

// Open opens the segment that ref names in a store. Reading it verifies that the contents match
// ref. The caller must close it.
func Open(ctx context.Context, s blob.Store, ring seal.Ring, ref Ref) (*OpenSegment, error) {
	body, err := s.Get(ctx, ref.Name(), blob.Range{})
	if fault.Of(err) == fault.NotFound {
		return nil, fault.New(fault.Integrity, "%s is missing from %s; indexes %d to %d are lost", ref, s, ref.First, ref.Last)
	}
	if err != nil {
		return nil, err
	}
	r, err := newReader(body, ring, &ref)
	if err != nil {
		return nil, errors.Join(err, body.Close())
	}
	return &OpenSegment{Reader: r, body: body}, nil
}

// An OpenSegment is a Reader for a segment in a store.
type OpenSegment struct {
	*Reader
	body io.Closer
}

// Close closes the connection to the store.
func (o *OpenSegment) Close() error { return o.body.Close() }
