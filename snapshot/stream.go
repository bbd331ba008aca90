package snapshot

import (
	"crypto/sha256"
	"hash"
	"io"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// A Stream reads a snapshot file in a single pass, such as from a network connection. It is not
// safe for concurrent use.
type Stream struct {
	Description

	held  *holdbackReader
	plain io.Reader
	n     int64 // bytes of state read so far
}

// NewStream reads the header of a snapshot file from r and returns a Stream for its state.
func NewStream(r io.Reader, ring seal.Ring) (*Stream, error) {
	held := &holdbackReader{r: r, hash: sha256.New()}
	head, err := readHead(held)
	if err != nil {
		return nil, inStream(err)
	}
	s := &Stream{held: held}
	if err := strictjson.DecodeBytes(head[fileHeadBytes:len(head)-4], &s.Description); err != nil {
		return nil, inStream(fault.New(fault.Integrity, "cannot read the description: %v", err))
	}
	if err := s.State.Validate(); err != nil {
		return nil, inStream(fault.New(fault.Integrity, "invalid description: %v", err))
	}
	if s.plain, err = ring.NewReader(held, fileContext(head)); err != nil {
		return nil, inStream(err)
	}
	return s, nil
}

// Read reads the state. It returns io.EOF only after the whole file is verified.
func (s *Stream) Read(p []byte) (int, error) {
	n, err := s.plain.Read(p)
	s.n += int64(n)
	if err == io.EOF {
		if bad := s.verify(); bad != nil {
			err = bad
		}
	}
	if err != nil && err != io.EOF {
		err = inStream(err)
	}
	return n, err
}

// WriteTo writes the state to w.
func (s *Stream) WriteTo(w io.Writer) (int64, error) {
	return io.Copy(w, struct{ io.Reader }{s}) // hides WriteTo, which io.Copy would call
}

// verify checks the data that was read against the trailer.
func (s *Stream) verify() error {
	rest := s.held.rest
	t, ok := decodeTrailer(rest)
	if !ok || t.stored != s.held.n || t.plain != s.n || t.digest != s.State.Digest {
		return fault.New(fault.Integrity, "the trailer is missing or does not match: the data was truncated or modified")
	}
	s.held.hash.Write(rest[:len(rest)-sha256.Size])
	if Hash(s.held.hash.Sum(nil)) != t.sum {
		return fault.New(fault.Integrity, "SHA-256 mismatch: the data was modified")
	}
	return nil
}

// Reseal copies a snapshot file from r to w, sealing it according to p. The input must be
// unencrypted or readable with one of the keys in p.
func Reseal(w io.Writer, r io.Reader, p seal.Policy) error {
	s, err := NewStream(r, p.Ring)
	if err != nil {
		return err
	}
	return WriteFile(w, p, s.State, s, Origin{Creator: s.Creator})
}

func inStream(err error) error {
	if k := fault.Of(err); k == fault.Integrity || k == fault.Unsupported {
		return fault.New(k, "cannot read the received snapshot: %v", err)
	}
	return err
}

// A holdbackReader reads a stream but withholds its final bytes, the trailer, which remain in rest
// at EOF. It counts and hashes the bytes that it returns.
type holdbackReader struct {
	r    io.Reader
	hash hash.Hash
	n    int64
	err  error  // error from r
	rest []byte // read from r but not yet returned; aliases buffer

	buffer []byte
}

const heldBackBuffer = 64 << 10

func (h *holdbackReader) Read(p []byte) (int, error) {
	for len(h.rest) <= trailerBytes && h.err == nil {
		h.fill()
	}
	free := len(h.rest) - trailerBytes
	if free <= 0 {
		return 0, h.err
	}
	n := copy(p, h.rest[:free])
	h.hash.Write(p[:n])
	h.n += int64(n)
	h.rest = h.rest[n:]
	return n, nil
}

// fill reads once from the stream and appends the data to rest.
func (h *holdbackReader) fill() {
	if h.buffer == nil {
		h.buffer = make([]byte, heldBackBuffer)
	}
	if cap(h.rest)-len(h.rest) == 0 || h.rest == nil {
		h.rest = h.buffer[:copy(h.buffer, h.rest)]
	}
	var n int
	n, h.err = h.r.Read(h.rest[len(h.rest):cap(h.rest)])
	h.rest = h.rest[:len(h.rest)+n]
}
