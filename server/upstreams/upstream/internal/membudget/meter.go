package membudget

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/capacity"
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
var ErrExhausted = capacity.ErrNoMemory

// A Meter tracks the memory that one reader holds from the budget. The memory is released after
// each message.
type Meter struct {
	Budget Budget

	Node      *capacity.Node // nil disables shares
	Holder    capacity.Holder
	Usage     *capacity.Usage // the request that receives the message; can be nil
	Declared  int64           // an upper bound on the size of a message, if it is positive
	NoTimeout bool            // only the context ends a wait for the share

	acquired int64
	share    *capacity.Reservation // nil until a message needs it
}

// Acquire acquires n more bytes, waiting up to acquireTimeout if necessary.
func (m *Meter) Acquire(ctx context.Context, n int64) error {
	covered := m.Node == nil || m.share.Covers(m.acquired+n)
	if !covered || !m.Budget.TryAcquire(n) {
		if err := m.await(ctx, n, covered); err != nil && ctx.Err() == nil {
			return fault.New(fault.Overloaded, "in-flight messages on this node use all the memory reserved for them: %w", ErrExhausted).
				WithDetail(callcause.Detail, callcause.NoMemory).After(time.Second)
		} else if err != nil {
			return ctx.Err()
		}
	}
	m.acquired += n
	return nil
}

func (m *Meter) await(ctx context.Context, n int64, covered bool) error {
	limited, cancel := context.WithTimeout(ctx, acquireTimeout)
	defer cancel()
	if !m.NoTimeout {
		ctx = limited
	}
	if !covered {
		if m.share == nil {
			m.share = m.Node.NewReservation(m.Holder, m.Usage)
		}
		if err := m.share.Grow(ctx, m.acquired+n, m.Declared); err != nil || m.Budget.TryAcquire(n) {
			return err
		}
	}
	return m.Budget.Acquire(limited, n)
}

// Retain leaves the message that was just read, a result of size bytes, charged to m.Usage after Release.
func (m *Meter) Retain(size int) {
	if m.Usage != nil && m.share != nil {
		m.Usage.AdoptResult(m.share, int64(size))
		m.share = nil
	}
}

// Release releases all bytes that m holds.
func (m *Meter) Release() {
	if m.share.Release(); m.acquired > 0 {
		m.Budget.Release(m.acquired)
	}
	m.acquired, m.share = 0, nil
}
