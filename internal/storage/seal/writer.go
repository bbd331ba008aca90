package seal

import (
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"io"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// chunkBytes is the plaintext size of every chunk except the last, which may be shorter. The last
// chunk is empty only if it is the only chunk.
const chunkBytes = 64 << 10

// A Policy specifies the compression, cipher and recipients for new objects. The zero Policy writes
// plaintext with checksums.
type Policy struct {
	Compression Compression
	Cipher      Cipher
	Ring        Ring
}

// Validate returns an error if p cannot be used.
func (p Policy) Validate() error {
	if p.Cipher != None && p.Ring.Empty() {
		return fault.New(fault.Invalid, "encryption with %v requires a key", p.Cipher).WithHint("set at least one key file; two files held by different people are safer")
	}
	if n := len(p.Ring.Wanted()); n > MaxRecipients {
		return fault.New(fault.Invalid, "cannot seal for %d keys, including the recovery kit: the limit is %d", n, MaxRecipients).WithHint("use fewer key files")
	}
	return nil
}

// A Writer seals the data written to it. It is not safe for concurrent use.
type Writer struct {
	compressor io.WriteCloser
	chunks     *chunkWriter
	closed     bool
}

// NewWriter returns a Writer that writes a sealed object to w, and writes the header immediately.
// context identifies the object by kind, cluster and location. It is not stored, so the reader must
// supply the same value. The object is complete when Close returns nil. Close does not close w.
func (p Policy) NewWriter(w io.Writer, context string) (*Writer, error) {
	if err := p.Validate(); err != nil {
		return nil, err
	}
	h, key, err := newHeader(p, context)
	if err != nil {
		return nil, err
	}
	return h.newWriter(w, key)
}

// newWriter writes h to w, and returns a Writer for the content. key is the object key.
func (h *header) newWriter(w io.Writer, key []byte) (*Writer, error) {
	a, err := h.chunkAEAD(key)
	if err != nil {
		return nil, err
	}
	if _, err := w.Write(append(h.encode(), h.auth[:]...)); err != nil {
		return nil, err
	}
	chunks := &chunkWriter{w: w, aead: a, auth: h.auth, plain: make([]byte, 0, chunkBytes)}
	compressor, err := h.compression.writer(chunks)
	if err != nil {
		return nil, err
	}
	return &Writer{compressor: compressor, chunks: chunks}, nil
}

func (w *Writer) Write(p []byte) (int, error) {
	if w.closed {
		return 0, errClosed
	}
	return w.compressor.Write(p)
}

// Close writes the remaining data as the final chunk. If an earlier Write failed, the object is
// incomplete and Close also returns an error.
func (w *Writer) Close() error {
	if w.closed {
		return errClosed
	}
	w.closed = true
	if err := w.compressor.Close(); err != nil {
		return err
	}
	return w.chunks.Close()
}

var errClosed = errors.New("seal: the writer is closed")

// chunkState is the state common to chunkReader and chunkWriter.
type chunkState struct {
	aead   cipher.AEAD
	auth   [authBytes]byte
	number uint64 // number of the next chunk
}

// chunkAEAD returns the AEAD for the chunks that follow h.
func (h *header) chunkAEAD(key []byte) (cipher.AEAD, error) {
	k, err := derive(key, h.auth[:], "chunks")
	if err != nil {
		return nil, err
	}
	return h.cipher.aead(k)
}

// aad returns the additional data that binds a chunk to its object, its position and whether it is
// final.
func (s *chunkState) aad(final bool) []byte {
	b := make([]byte, 0, authBytes+8+1)
	b = binary.BigEndian.AppendUint64(append(b, s.auth[:]...), s.number)
	if final {
		return append(b, 1)
	}
	return append(b, 0)
}

// nonce returns the nonce for the next chunk. Final chunks use distinct nonces, so a nonce is never
// reused even if a chunk is sealed both as final and as not final.
func (s *chunkState) nonce(final bool) []byte {
	n := s.number << 1
	if final {
		n |= 1
	}
	return nonce(s.aead, n)
}

// A chunkWriter buffers one chunk, because the final chunk is not known until Close.
type chunkWriter struct {
	chunkState
	w      io.Writer
	plain  []byte
	sealed []byte // reused buffer
	err    error
}

func (c *chunkWriter) Write(p []byte) (n int, err error) {
	for len(p) > 0 {
		if len(c.plain) == chunkBytes {
			c.flush(false)
		}
		if c.err != nil {
			return n, c.err
		}
		take := min(len(p), chunkBytes-len(c.plain))
		c.plain = append(c.plain, p[:take]...)
		p, n = p[take:], n+take
	}
	return n, nil
}

func (c *chunkWriter) flush(final bool) {
	if c.err != nil {
		return
	}
	c.sealed = c.aead.Seal(c.sealed[:0], c.nonce(final), c.plain, c.aad(final))
	_, c.err = c.w.Write(c.sealed)
	c.plain = c.plain[:0]
	c.number++
}

// Close seals the last chunk.
func (c *chunkWriter) Close() error {
	c.flush(true)
	return c.err
}
