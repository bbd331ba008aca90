package membudget

import (
	"bytes"
	"context"
	"errors"
	"io"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

const (
	// InitialSize is the initial buffer size for a message of unknown length.
	InitialSize = 4 << 10
	// MaxRead is the maximum number of bytes in one read from a stream.
	MaxRead = 64 << 10
	// acquireTimeout is how long a message waits for memory from the budget.
	acquireTimeout = 5 * time.Second
)

// A Budget limits the total size of the messages in flight.
// golang.org/x/sync/semaphore.Weighted implements it.
type Budget interface {
	Acquire(ctx context.Context, bytes int64) error
	TryAcquire(bytes int64) bool
	Release(bytes int64)
}

// ErrExhausted is wrapped by the error for a message that got no memory in time.
var ErrExhausted = errors.New("memory budget exhausted")

// A Meter tracks the memory that one reader holds from the budget. The memory is released after
// each message.
type Meter struct {
	Budget   Budget
	acquired int64
}

// Acquire acquires n more bytes, waiting up to acquireTimeout if necessary.
func (m *Meter) Acquire(ctx context.Context, n int64) error {
	if !m.Budget.TryAcquire(n) {
		wait, cancel := context.WithTimeoutCause(ctx, acquireTimeout, ErrExhausted)
		defer cancel()
		err := m.Budget.Acquire(wait, n)
		if err != nil && context.Cause(wait) == ErrExhausted {
			return fault.New(fault.Overloaded, "in-flight messages on this node use all the memory reserved for them: %w", ErrExhausted).After(time.Second)
		}
		if err != nil {
			return err
		}
	}
	m.acquired += n
	return nil
}

// Release releases all bytes that m holds.
func (m *Meter) Release() {
	if m.acquired > 0 {
		m.Budget.Release(m.acquired)
		m.acquired = 0
	}
}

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

// NewReader returns a reader that charges m for the bytes that it reads from source. ctx
// bounds each wait for memory.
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

// ReadAll appends the rest of source to first, up to limit bytes, and charges the memory to the
// budget. length is the declared size, or -1 if unknown. It guides allocation but is not trusted.
func ReadAll(ctx context.Context, m *Meter, first []byte, source io.Reader, length, limit int64) ([]byte, error) {
	if length > limit {
		return nil, tooLarge(length, limit)
	}
	data := first
	for {
		if len(data) == cap(data) {
			grown, err := grow(ctx, m, data, length, limit)
			if err != nil {
				return nil, err
			}
			data = grown
		}
		n, err := source.Read(data[len(data):cap(data)])
		data = data[:len(data)+n]
		if int64(len(data)) > limit {
			return nil, tooLarge(-1, limit)
		}
		if err == io.EOF {
			return data, nil
		}
		if err != nil {
			return data, err
		}
	}
}

// grow returns a copy of data with twice the capacity. Once 1/64 of the declared length has
// arrived, the copy has room for the full length.
func grow(ctx context.Context, m *Meter, data []byte, length, limit int64) ([]byte, error) {
	size := max(2*int64(cap(data)), InitialSize)
	if length > size && length <= 32*size {
		size = length + 1
	}
	size = min(size, limit+1)
	if size <= int64(cap(data)) {
		return nil, tooLarge(-1, limit)
	}
	if err := m.Acquire(ctx, size-int64(cap(data))); err != nil {
		return nil, err
	}
	grown := make([]byte, len(data), size)
	copy(grown, data)
	return grown, nil
}

// A TooLargeError reports a message that exceeds its size limit.
type TooLargeError struct {
	length int64 // declared size; -1 if unknown
	Limit  int64
}

func tooLarge(length, limit int64) error { return &TooLargeError{length, limit} }

func (e *TooLargeError) Error() string {
	return "the message exceeds the size limit"
}
