package pipe

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/server/mcp"
)

const (
	outboxBytes = 256 << 10 // that wait beside those being written; an empty outbox takes any number
	fewBytes    = 4 << 10   // are not worth a system call while others are about to send
)

// buffers are those of outboxes, which keep none while they are empty.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

func recycle(b *[]byte) {
	if cap(*b) <= 4*outboxBytes {
		*b = (*b)[:0]
		buffers.Put(b)
	}
}

// An outbox is the queue between many senders and one writer, who takes all of it at once. The writer is a
// goroutine that runs only while there is something to write.
type outbox struct {
	wire    Wire
	timeout time.Duration
	broken  func(cause error) // ends the wire

	mu      sync.Mutex
	waiting *[]byte       // lines; nil: none
	writing bool          // the writer runs
	change  chan struct{} // closed when there is room, or the writer has ended; nil: nobody waits
	shut    bool          // nothing more is taken
	failed  error         // why nothing more is written
	pings   *time.Timer

	work sync.WaitGroup // the writer, and a ping
}

// put adds lines and messages, and waits for room until ctx or the outbox ends.
func (o *outbox) put(ctx context.Context, lines []byte, list []*mcp.Message) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for !o.shut && o.waiting != nil && len(*o.waiting) >= outboxBytes {
		if err := o.await(ctx); err != nil {
			return err
		}
	}
	if o.shut {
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

// await unlocks o until it has changed.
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

// write is the writer.
func (o *outbox) write() {
	for b := o.take(); b != nil; b = o.take() {
		if err := o.writeInTime(*b); err != nil {
			o.fail(err)
		}
		recycle(b)
	}
}

// take gives the writer all that waits; nil ends it.
func (o *outbox) take() *[]byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.waiting != nil && len(*o.waiting) < fewBytes {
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

// fail drops what waits, and ends the wire.
func (o *outbox) fail(cause error) {
	o.mu.Lock()
	if o.failed == nil {
		o.failed = cause
	}
	o.waiting = nil
	o.shutLocked()
	o.mu.Unlock()
	o.broken(cause)
}

func (o *outbox) shutLocked() {
	o.shut = true
	if o.pings != nil {
		o.pings.Stop()
	}
	o.changed()
}

// flush waits until all has been written.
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

// finish takes nothing more, and waits until all has been written or ctx ends.
func (o *outbox) finish(ctx context.Context) error {
	o.mu.Lock()
	o.shutLocked()
	o.mu.Unlock()
	err := o.flush(ctx)
	if err != nil && ctx.Err() != nil {
		err = ErrNotReading
		o.fail(err)
	}
	return err
}

// wait waits for the goroutines of an outbox whose wire has ended.
func (o *outbox) wait() { o.work.Wait() }

// failure is why an outbox that is shut takes nothing.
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

// every calls ping again and again, d after the last one has returned, until o is shut.
func (o *outbox) every(d time.Duration, ping func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.shut {
		return
	}
	o.pings = time.AfterFunc(d, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		if !o.shut {
			o.work.Go(func() {
				ping()
				o.every(d, ping)
			})
		}
	})
}
