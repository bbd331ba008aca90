package pipe

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	outboxBytes     = 256 << 10 // queued bytes at which senders block; an empty outbox accepts any size
	smallWriteBytes = 4 << 10   // below this, yield first so that other senders can share the write
)

// buffers pools the write buffers, so that an empty outbox holds none.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

func recycle(b *[]byte) {
	if cap(*b) <= 4*outboxBytes {
		*b = (*b)[:0]
		buffers.Put(b)
	}
}

// An outbox is a queue between many senders and one writer, which takes the whole queue for each
// write. The writer is a goroutine that runs only while there is something to write.
type outbox struct {
	wire    Wire
	timeout time.Duration
	broken  func(cause error) // closes the wire

	mu      sync.Mutex
	waiting *[]byte       // queued lines; nil if none
	writing bool          // the writer is running
	change  chan struct{} // closed when there is room or the writer exits; nil without waiters
	closed  bool          // no more messages are accepted
	failed  error         // the error that stopped writing
	pings   *time.Timer

	work sync.WaitGroup // the writer and any running ping
}

// put queues lines and messages. While the queue is full, it waits until ctx is done or the outbox
// is shut.
func (o *outbox) put(ctx context.Context, lines []byte, list []*mcp.Message) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for !o.closed && o.waiting != nil && len(*o.waiting) >= outboxBytes {
		if err := o.await(ctx); err != nil {
			return err
		}
	}
	if o.closed {
		return o.failureLocked()
	}
	if o.waiting == nil {
		o.waiting = buffers.Get().(*[]byte)
	}
	b := append(*o.waiting, lines...)
	for _, m := range list {
		b = append(append(b, m.Bytes()...), '\n')
	}
	*o.waiting = b
	if !o.writing {
		o.writing = true
		o.work.Go(o.write)
	}
	return nil
}

// await waits for a state change. It releases o.mu while it waits.
func (o *outbox) await(ctx context.Context) error {
	if o.change == nil {
		o.change = make(chan struct{})
	}
	change := o.change
	o.mu.Unlock()
	defer o.mu.Lock()
	select {
	case <-change:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (o *outbox) changed() {
	if o.change != nil {
		close(o.change)
		o.change = nil
	}
}

// write is the writer goroutine.
func (o *outbox) write() {
	for b := o.take(); b != nil; b = o.take() {
		if err := o.writeInTime(*b); err != nil {
			o.fail(err)
		}
		recycle(b)
	}
}

// take removes and returns everything queued. If it returns nil, the writer must exit.
func (o *outbox) take() *[]byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.waiting != nil && len(*o.waiting) < smallWriteBytes {
		o.mu.Unlock()
		runtime.Gosched()
		o.mu.Lock()
	}
	b := o.waiting
	o.waiting, o.writing = nil, b != nil
	o.changed()
	return b
}

func (o *outbox) writeInTime(lines []byte) error {
	if o.timeout > 0 {
		defer time.AfterFunc(o.timeout+time.Duration(len(lines)/writePace)*time.Second, func() { o.fail(ErrNotReading) }).Stop()
	}
	return o.wire.Write(lines)
}

// fail discards the queue and closes the wire.
func (o *outbox) fail(cause error) {
	o.mu.Lock()
	if o.failed == nil {
		o.failed = cause
	}
	o.waiting = nil
	o.closeLocked()
	o.mu.Unlock()
	o.broken(cause)
}

func (o *outbox) closeLocked() {
	o.closed = true
	if o.pings != nil {
		o.pings.Stop()
	}
	o.changed()
}

// flush waits until everything queued has been written.
func (o *outbox) flush(ctx context.Context) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.writing && o.failed == nil {
		if err := o.await(ctx); err != nil {
			return err
		}
	}
	return o.failed
}

// finish stops accepting messages and waits until the queue has been written or ctx is done.
func (o *outbox) finish(ctx context.Context) error {
	o.mu.Lock()
	o.closeLocked()
	o.mu.Unlock()
	err := o.flush(ctx)
	if err != nil && ctx.Err() != nil {
		err = ErrNotReading
		o.fail(err)
	}
	return err
}

// wait waits for the outbox's goroutines. The wire must already be closed.
func (o *outbox) wait() { o.work.Wait() }

// failure returns the reason that a shut outbox rejects messages.
func (o *outbox) failure() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.failureLocked()
}

func (o *outbox) failureLocked() error {
	if o.failed != nil {
		return o.failed
	}
	return ErrClosed
}

// every calls ping repeatedly, with a delay of d between calls, until o is shut.
func (o *outbox) every(d time.Duration, ping func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return
	}
	o.pings = time.AfterFunc(d, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		if !o.closed {
			o.work.Go(func() {
				ping()
				o.every(d, ping)
			})
		}
	})
}
