package membudget

import (
	"bytes"
	"context"
	"errors"
	"io"
)

// A Reader charges the bytes that it reads to the budget. The caller must call Release after
// passing on each message.
type Reader struct {
	ctx    context.Context
	source io.Reader
	meter  *Meter
	read   int64 // bytes read since Release

	// Persistent is set if an exhausted budget must not end the stream, because that would end a
	// session or a process. The first MaxRead bytes of each message are then free, and a line that
	// gets no memory is truncated.
	Persistent bool
	Truncated  bool // a line was truncated since Release
}

// NewReader returns a reader that charges m for the bytes that it reads from source. ctx bounds
// each wait for memory.
func NewReader(ctx context.Context, source io.Reader, m *Meter) *Reader {
	return &Reader{ctx: ctx, source: source, meter: m}
}

// Read implements io.Reader.
func (r *Reader) Read(p []byte) (int, error) {
	n, err := r.source.Read(p[:min(len(p), MaxRead)])
	r.read += int64(n)
	short := r.read - r.meter.acquired
	if r.Persistent {
		short -= MaxRead
	}
	if short <= 0 {
		return n, err
	}
	// Thousands of streams may hold only a keep-alive comment, so the first charges are small.
	step := min(max(r.meter.acquired, InitialSize), MaxRead)
	failed := r.meter.Acquire(r.ctx, (short+step-1)/step*step)
	switch {
	case failed == nil:
		return n, err
	case r.Persistent && errors.Is(failed, ErrExhausted):
		r.read, r.Truncated = 0, true
		return r.skipLine(p, n, err)
	default:
		return 0, failed
	}
}

// skipLine discards the rest of the current line, of which p holds n bytes. It leaves in p the
// bytes from the line terminator onward.
func (r *Reader) skipLine(p []byte, n int, err error) (int, error) {
	for {
		if end := bytes.IndexAny(p[:n], "\r\n"); end >= 0 {
			return copy(p, p[end:n]), err
		}
		if err != nil {
			return 0, err
		}
		n, err = r.source.Read(p[:min(len(p), MaxRead)])
	}
}

// Release releases the memory of the message that was just read.
func (r *Reader) Release() {
	r.read, r.Truncated = 0, false
	r.meter.Release()
}
