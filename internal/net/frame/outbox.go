package frame

import (
	"context"
	"sync"

	"github.com/mcpraft/mcpraft/internal/wait"
)

// maxReusedBuffer is the size in bytes of the largest write buffer that is retained for reuse.
const maxReusedBuffer = 256 << 10

// An outbox is the queue between many senders and the single writer. Senders append frames to a
// buffer, and the writer takes the whole buffer.
type outbox struct {
	limit int           // in bytes; an empty buffer accepts a frame of any size
	wake  chan struct{} // capacity 1; wakes the writer when frames are queued

	mu      sync.Mutex
	buf     []byte        // complete frames, in order
	spare   []byte        // empty buffer returned by the writer
	writing bool          // the writer holds a buffer
	change  chan struct{} // closed when space is freed or the outbox closes; nil if there are no waiters
	err     error         // set when the outbox is closed
}

func newOutbox(limit int) *outbox {
	return &outbox{limit: limit, wake: make(chan struct{}, 1)}
}

// put queues a frame, copying body. It waits for space until ctx is done or the connection ends.
func (o *outbox) put(ctx context.Context, h header, body []byte) error {
	for {
		o.mu.Lock()
		if o.err != nil {
			defer o.mu.Unlock()
			return o.err
		}
		if len(o.buf) == 0 || len(o.buf)+headerSize+len(body) <= o.limit {
			o.buf = h.append(o.buf, body)
			o.mu.Unlock()
			o.ring()
			return nil
		}
		change := o.changeLocked()
		o.mu.Unlock()
		select {
		case <-change:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// putControl queues a frame without a body and does not wait for space. The buffer stays bounded:
// each cancel follows a call that did fit, pings are infrequent and stop with the connection, and a
// leave frame is sent only once.
func (o *outbox) putControl(h header) {
	o.mu.Lock()
	if o.err == nil {
		o.buf = h.append(o.buf, nil)
	}
	o.mu.Unlock()
	o.ring()
}

func (o *outbox) ring() {
	wait.Wake(o.wake)
}

// take returns all queued frames, or nil if there are none. The writer must pass the buffer to done
// before calling take again.
func (o *outbox) take() []byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.buf) == 0 {
		return nil
	}
	buf := o.buf
	o.buf, o.spare = o.spare, nil
	o.writing = true
	o.changedLocked()
	return buf
}

func (o *outbox) done(buf []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if cap(buf) <= maxReusedBuffer {
		o.spare = buf[:0]
	}
	o.writing = false
	o.changedLocked()
}

// flush waits until everything queued so far has been written.
func (o *outbox) flush(ctx context.Context) error {
	for {
		o.mu.Lock()
		if o.err != nil || len(o.buf) == 0 && !o.writing {
			defer o.mu.Unlock()
			return o.err
		}
		change := o.changeLocked()
		o.mu.Unlock()
		select {
		case <-change:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// close drops the queued frames and fails all waiters with err.
func (o *outbox) close(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.err, o.buf, o.spare = err, nil, nil
	o.changedLocked()
}

func (o *outbox) changeLocked() <-chan struct{} {
	if o.change == nil {
		o.change = make(chan struct{})
	}
	return o.change
}

func (o *outbox) changedLocked() {
	if o.change != nil {
		close(o.change)
		o.change = nil
	}
}
