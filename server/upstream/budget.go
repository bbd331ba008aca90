package upstream

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

const (
	// MaxMessage is the maximum size of a message from an upstream, in bytes.
	MaxMessage = 16 << 20

	// maxRejectionBody is the maximum number of bytes read from an HTTP error body.
	maxRejectionBody = 1 << 20

	// firstStreamRead is the initial buffer size for an event stream, whose events are read into
	// another buffer.
	firstStreamRead = 1 << 10

	// maxAsked is the part of the budget that pending server-to-client requests may use. They can
	// wait a long time for a person, and must not starve other messages.
	maxAsked = DefaultBudget / 4
)

// A Budget limits the total size of all messages in flight on a node, including those of other
// packages. golang.org/x/sync/semaphore.Weighted implements it.
type Budget interface {
	Acquire(ctx context.Context, bytes int64) error
	TryAcquire(bytes int64) bool
	Release(bytes int64)
}

// holdAsked acquires memory for a pending server-to-client request. It does not wait, because a
// waiter blocks all other users of the budget.
func (u *Upstreams) holdAsked(size int64) error {
	if u.asked.TryAcquire(size) {
		if u.o.Budget.TryAcquire(size) {
			return nil
		}
		u.asked.Release(size)
	}
	return fault.New(fault.Overloaded, "this node has no free memory to hold a request of %d bytes until the client responds", size).
		WithHint("try again after other requests complete, or send a smaller request").After(time.Second)
}

// giveBackAsked releases memory acquired by holdAsked.
func (u *Upstreams) giveBackAsked(size int64) {
	u.o.Budget.Release(size)
	u.asked.Release(size)
}
