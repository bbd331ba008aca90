package upstream

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/membudget"
)

const (
	// MaxMessage is the maximum size of a message from an upstream, in bytes.
	MaxMessage = 16 << 20

	// maxRejectionBody is the maximum number of bytes read from an HTTP error body.
	maxRejectionBody = 1 << 20

	// firstStreamRead is the initial buffer size for an event stream, whose events are read into
	// another buffer.
	firstStreamRead = 1 << 10
)

// A Budget limits the total size of all messages in flight on a node, including those of other
// packages. golang.org/x/sync/semaphore.Weighted implements it.
type Budget interface {
	Acquire(ctx context.Context, bytes int64) error
	TryAcquire(bytes int64) bool
	Release(bytes int64)
}

// newMeter returns the meter for messages that belong to no single call. Unread results cannot take its share.
func (up *upstream) newMeter() membudget.Meter {
	o := &up.ups.config
	return membudget.Meter{Budget: o.Budget, Node: o.Capacity, Holder: capacity.Holder{Upstream: up.rec.Alias, Separate: true}}
}

// newMeter returns the meter for a response that only c reads. The upstream may have run the call, so it waits
// for memory until the call times out. A batch cannot, because its own results may hold that memory.
func (c *call) newMeter() membudget.Meter {
	m := c.up.newMeter()
	if d := c.delivery; d != nil && d.usage != nil {
		m.Holder, m.Usage, m.NoTimeout = d.usage.At(c.up.rec.Alias), d.usage, !d.usage.Batch
	}
	return m
}

// These constants limit how long one message pauses a stream that calls share.
const (
	maxProcessPause    = 80 * time.Second // longer than the slowest client can take for a result
	maxConnectionPause = 5 * time.Second  // pings are not read meanwhile
	pauseStep          = 100 * time.Millisecond
)

// pauseForSoleUser slows the stream down to the pace of its client, whose results would otherwise be
// dropped. It ends when it would delay the calls of another user.
func (ch *channel) pauseForSoleUser() {
	up, process, left := ch.up, ch.childLink(), maxConnectionPause
	if process != nil {
		left = maxProcessPause
	}
	for ; left > 0; left -= pauseStep {
		user, alone := up.limiter.calls.SoleUser()
		if !alone || up.ups.config.Capacity.AwaitBacklog(up.ctx, capacity.Holder{User: user, Upstream: up.rec.Alias}, pauseStep) == nil {
			return
		}
		if process != nil {
			up.recordChildResponse(process.child) // otherwise a probe would time out behind this message
		}
	}
}

// reserveServerRequest acquires memory for a pending server-to-client request. It does not wait,
// because that would block the upstream's stream.
func (u *Upstreams) reserveServerRequest(who capacity.Holder, size int64) (release func(), err error) {
	memory := new(capacity.Hold)
	if u.config.Capacity.InputMemory.AcquireNow(memory, who, size) == nil && u.config.Budget.TryAcquire(size) {
		return func() {
			u.config.Budget.Release(size)
			memory.Release()
		}, nil
	}
	memory.Release()
	return nil, fault.New(fault.Overloaded, "this node has no free memory to hold a request of %d bytes until the client responds", size).
		WithDetail(callcause.Detail, callcause.NoMemory).
		WithHint("try again after other requests complete, or send a smaller request").After(time.Second)
}
