package membudget

import (
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/internal/cause"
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

// A Budget limits the total size of the messages in flight. golang.org/x/sync/semaphore.Weighted
// implements it.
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
			return fault.New(fault.Overloaded, "in-flight messages on this node use all the memory reserved for them: %w", ErrExhausted).
				WithDetail(cause.Detail, cause.NoMemory).After(time.Second)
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
