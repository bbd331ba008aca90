package upstream

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/cause"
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

	// maxServerRequestBytes is the part of the budget that pending server-to-client requests may
	// use. They can wait a long time for a person, and must not starve other messages.
	maxServerRequestBytes = DefaultBudget / 4
)

// A Budget limits the total size of all messages in flight on a node, including those of other
// packages. golang.org/x/sync/semaphore.Weighted implements it.
type Budget interface {
	Acquire(ctx context.Context, bytes int64) error
	TryAcquire(bytes int64) bool
	Release(bytes int64)
}

// reserveServerRequest acquires memory for a pending server-to-client request. It does not wait,
// because a waiter blocks all other users of the budget.
func (u *Upstreams) reserveServerRequest(size int64) error {
	if u.serverRequestBytes.TryAcquire(size) {
		if u.config.Budget.TryAcquire(size) {
			return nil
		}
		u.serverRequestBytes.Release(size)
	}
	return fault.New(fault.Overloaded, "this node has no free memory to hold a request of %d bytes until the client responds", size).
		WithDetail(cause.Detail, cause.NoMemory).
		WithHint("try again after other requests complete, or send a smaller request").After(time.Second)
}

// releaseServerRequest releases memory acquired by reserveServerRequest.
func (u *Upstreams) releaseServerRequest(size int64) {
	u.config.Budget.Release(size)
	u.serverRequestBytes.Release(size)
}
