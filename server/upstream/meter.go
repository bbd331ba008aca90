package upstream

import (
	"bytes"
	"context"
	"errors"
	"io"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

const (
	// firstRead is the initial buffer size for a message of unknown length.
	firstRead = 4 << 10
	// grain is the maximum number of bytes in one read from a stream.
	grain = 64 << 10
	// budgetWait is how long a message waits for memory from the budget.
	budgetWait = 5 * time.Second
)

// A byteBudget limits the total size of the messages in flight.
// golang.org/x/sync/semaphore.Weighted implements it.
type byteBudget interface {
	Acquire(ctx context.Context, bytes int64) error
	TryAcquire(bytes int64) bool
	Release(bytes int64)
}

// errBudget is wrapped by the error for a message that got no memory in time.
var errBudget = errors.New("memory budget exhausted")

// A meter tracks the memory that one reader holds from the budget. The memory is released after
// each message.
type meter struct {
	budget byteBudget
	held   int64
}

// draw acquires n more bytes, waiting up to budgetWait if necessary.
func (m *meter) draw(ctx context.Context, n int64) error {
	if !m.budget.TryAcquire(n) {
		wait, cancel := context.WithTimeoutCause(ctx, budgetWait, errBudget)
		defer cancel()
		err := m.budget.Acquire(wait, n)
		if err != nil && context.Cause(wait) == errBudget {
			return fault.New(fault.Overloaded, "in-flight messages on this node use all the memory reserved for them: %w", errBudget).After(time.Second)
		}
		if err != nil {
			return err
		}
	}
	m.held += n
	return nil
}

// giveBack releases all bytes that m holds.
func (m *meter) giveBack() {
	if m.held > 0 {
		m.budget.Release(m.held)
		m.held = 0
	}
}

// A meteredReader charges the bytes that it reads to the budget. The caller must call settle after
// passing on each message.
type meteredReader struct {
	ctx   context.Context
	from  io.Reader
	meter *meter
	taken int64 // bytes read since settle

	// lasting is set if an exhausted budget must not end the stream, because that would end a
	// session or a process. The first grain bytes of each message are then free, and a line that
	// gets no memory is truncated.
	lasting bool
	cut     bool // a line was truncated since settle
}

// newMeteredReader returns a reader that charges m for the bytes that it reads from from. ctx
// bounds each wait for memory.
func newMeteredReader(ctx context.Context, from io.Reader, m *meter) *meteredReader {
	return &meteredReader{ctx: ctx, from: from, meter: m}
}

// Read implements io.Reader.
func (r *meteredReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p[:min(len(p), grain)])
	r.taken += int64(n)
	short := r.taken - r.meter.held
	if r.lasting {
		short -= grain
	}
	if short <= 0 {
		return n, err
	}
	// Thousands of streams may hold only a keep-alive comment, so the first draws are small.
	step := min(max(r.meter.held, firstRead), grain)
	failed := r.meter.draw(r.ctx, (short+step-1)/step*step)
	switch {
	case failed == nil:
		return n, err
	case r.lasting && errors.Is(failed, errBudget):
		r.taken, r.cut = 0, true
		return r.skip(p, n, err)
	default:
		return 0, failed
	}
}

// skip discards the rest of the current line, of which p holds n bytes. It leaves in p the bytes
// from the line terminator onward.
func (r *meteredReader) skip(p []byte, n int, err error) (int, error) {
	for {
		if end := bytes.IndexAny(p[:n], "\r\n"); end >= 0 {
			return copy(p, p[end:n]), err
		}
		if err != nil {
			return 0, err
		}
		n, err = r.from.Read(p[:min(len(p), grain)])
	}
}

// settle releases the memory of the message that was just read.
func (r *meteredReader) settle() {
	r.taken, r.cut = 0, false
	r.meter.giveBack()
}

// readAll appends the rest of from to first, up to limit bytes, and charges the memory to the
// budget. length is the declared size, or -1 if unknown. It guides allocation but is not trusted.
func readAll(ctx context.Context, m *meter, first []byte, from io.Reader, length, limit int64) ([]byte, error) {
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
		n, err := from.Read(data[len(data):cap(data)])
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
func grow(ctx context.Context, m *meter, data []byte, length, limit int64) ([]byte, error) {
	size := max(2*int64(cap(data)), firstRead)
	if length > size && length <= 32*size {
		size = length + 1
	}
	size = min(size, limit+1)
	if size <= int64(cap(data)) {
		return nil, tooLarge(-1, limit)
	}
	if err := m.draw(ctx, size-int64(cap(data))); err != nil {
		return nil, err
	}
	grown := make([]byte, len(data), size)
	copy(grown, data)
	return grown, nil
}

// A tooLargeError reports a message that exceeds its size limit.
type tooLargeError struct {
	length int64 // declared size; -1 if unknown
	limit  int64
}

func tooLarge(length, limit int64) error { return &tooLargeError{length, limit} }

func (e *tooLargeError) Error() string {
	return "the message exceeds the size limit"
}
