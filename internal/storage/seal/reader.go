package seal

import (
	"errors"
	"io"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Reader decrypts an object written by a Writer. It is not safe for concurrent use and need not
// be closed.
type Reader struct {
	plain io.Reader
	info  Info
	err   error
}

// NewReader returns a Reader for the sealed object in src. The Reader returns io.EOF only if the
// whole object was verified and no data follows it. Errors have kind Forbidden if no key in r opens
// the object, and Integrity if the object fails verification or does not match context. Errors from
// src are returned unchanged.
func (r Ring) NewReader(src io.Reader, context string) (*Reader, error) {
	h, err := readHeader(src)
	if err != nil {
		return nil, err
	}
	key, err := h.open(r, context)
	if err != nil {
		return nil, err
	}
	a, err := h.chunkAEAD(key)
	if err != nil {
		return nil, err
	}
	chunks := &chunkReader{src: src, aead: a, auth: h.auth, sealed: make([]byte, 0, chunkBytes+a.Overhead()+1)}
	plain, err := h.compression.reader(chunks)
	if err != nil {
		return nil, err
	}
	return &Reader{plain: plain, info: Info{h.cipher, h.compression, h.ids()}}, nil
}

// Info returns the verified header fields.
func (r *Reader) Info() Info { return r.info }

func (r *Reader) Read(p []byte) (int, error) {
	if r.err != nil {
		return 0, r.err
	}
	n, err := r.plain.Read(p)
	if e, ours := errors.AsType[*chunkError](err); ours {
		err = e.error // from the chunk reader, not the decompressor
	} else if err != nil && err != io.EOF {
		err = damaged("cannot decompress: %w", err)
	}
	r.err = err
	return n, err
}

// A chunkError distinguishes errors of the chunk reader from errors of the decompressor.
type chunkError struct{ error }

func (e *chunkError) Unwrap() error { return e.error }

// A chunkReader decrypts chunks sequentially.
type chunkReader struct {
	chunkState
	src    io.Reader
	sealed []byte // the next chunk, plus one lookahead byte if another chunk follows
	buffer []byte
	plain  []byte // unread part of buffer
	err    error  // returned once plain is consumed
}

func (c *chunkReader) Read(p []byte) (int, error) {
	for len(c.plain) == 0 {
		if c.err != nil {
			return 0, c.err
		}
		c.next()
	}
	n := copy(p, c.plain)
	c.plain = c.plain[n:]
	return n, nil
}

// next decrypts the next chunk into plain and sets err, which is io.EOF after the last chunk.
func (c *chunkReader) next() {
	err := c.open()
	if err != nil && err != io.EOF {
		err = &chunkError{err}
	}
	c.err = err
}

func (c *chunkReader) open() error {
	final, err := c.fill()
	if err != nil {
		return err
	}
	chunk := c.sealed
	if !final {
		chunk = chunk[:len(chunk)-1]
	}
	if len(chunk) < c.aead.Overhead() {
		return damaged("truncated in chunk %d", c.number)
	}
	plain, err := c.aead.Open(c.buffer[:0], c.nonce(final), chunk, c.aad(final))
	if err != nil {
		return c.explain(chunk, final)
	}
	c.number++
	if final && len(plain) == 0 && c.number > 1 {
		return damaged("its last chunk is empty") // a Writer never produces this; keeps the encoding canonical
	}
	c.plain, c.buffer = plain, plain
	if final {
		return io.EOF
	}
	c.sealed = append(c.sealed[:0], c.sealed[len(c.sealed)-1])
	return nil
}

// fill reads a whole chunk and one lookahead byte into sealed. If the source ends first, the chunk
// is final.
func (c *chunkReader) fill() (final bool, err error) {
	have := len(c.sealed)
	c.sealed = c.sealed[:cap(c.sealed)]
	n, err := readUpTo(c.src, c.sealed[have:])
	c.sealed = c.sealed[:have+n]
	if err == io.EOF {
		return true, nil
	}
	return false, err
}

// explain determines why a chunk failed to open.
func (c *chunkReader) explain(chunk []byte, final bool) error {
	if final {
		if _, err := c.aead.Open(nil, c.nonce(false), chunk, c.aad(false)); err == nil {
			return damaged("truncated after chunk %d", c.number)
		}
	} else if _, err := c.aead.Open(nil, c.nonce(true), chunk, c.aad(true)); err == nil {
		return damaged("unexpected data after the last chunk")
	}
	return damaged("chunk %d failed authentication (data was modified, truncated or reordered)", c.number)
}

// readUpTo fills b. If src ends first, it returns the number of bytes read and io.EOF. Other errors
// from src, including io.ErrUnexpectedEOF, are returned unchanged so that a broken connection is
// not mistaken for a truncated object.
func readUpTo(src io.Reader, b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		var m int
		m, err = src.Read(b[n:])
		n += m
	}
	if n == len(b) {
		return n, nil
	}
	return n, err
}

// readAll fills b. It reports an early EOF as a damaged header.
func readAll(src io.Reader, b []byte) error {
	_, err := readUpTo(src, b)
	if err == io.EOF {
		return fault.New(fault.Integrity, "sealed object is damaged: the header is truncated")
	}
	return err
}
