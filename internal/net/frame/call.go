package frame

import (
	"context"
	"fmt"
	"sync"
)

// calls is the client side of a connection. It tracks outgoing calls that await a response.
type calls struct {
	slots chan struct{} // one token per call in flight

	mu      sync.Mutex
	last    uint64           // most recently assigned ID
	waiting map[uint64]*call // nil after the connection ends
	free    []*call          // reusable calls, at most MaxInFlight; a sync.Pool would leak channels across synctest bubbles
	err     error            // reason the connection ended
}

// A call is an outgoing request that awaits its response. The goroutine that removes it from
// calls.waiting sets the result and sends on done, exactly once. The caller then releases it. If
// the caller has abandoned the call, it keeps its slot until the peer responds, and the goroutine
// that removes it also releases it.
type call struct {
	done      chan struct{} // capacity 1
	abandoned bool          // guarded by calls.mu
	status    uint8
	response  []byte
	err       error
}

func newCalls(maxInFlight int) calls {
	return calls{slots: make(chan struct{}, maxInFlight), waiting: make(map[uint64]*call)}
}

// Call sends body to the peer's handler for op and waits for the response. The caller owns the
// returned slice and may reuse body after Call returns. Call is safe for concurrent use; calls
// beyond Options.MaxInFlight wait for a slot. If ctx is done first, Call sends a cancellation to
// the peer and returns the context's cause. The error indicates whether the call may have run; see
// [ErrNotRun].
//
// A handler may make calls on the connection that it serves.
func (c *Conn) Call(ctx context.Context, op uint16, body []byte) (status uint8, answer []byte, err error) {
	if len(body) > c.o.MaxBody {
		return 0, nil, notRun(fmt.Errorf("%w: %d bytes to send, the limit is %d", ErrTooLarge, len(body), c.o.MaxBody))
	}
	if err := c.acquire(ctx); err != nil {
		return 0, nil, notRun(err)
	}
	id, w, err := c.calls.add()
	if err != nil {
		return 0, nil, notRun(err)
	}
	if err := c.out.put(ctx, header{id: id, op: op}, body); err != nil {
		c.calls.withdraw(id)
		return 0, nil, notRun(err)
	}
	select {
	case <-w.done:
	case <-ctx.Done():
		if c.calls.abandon(id) {
			c.out.putControl(header{id: id, flags: flagCancel})
			return 0, nil, context.Cause(ctx)
		}
		<-w.done // the response won the race
	}
	defer c.calls.release(w)
	return w.status, w.response, w.err
}

// acquire waits for one of the MaxInFlight slots.
func (c *Conn) acquire(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	select {
	case c.calls.slots <- struct{}{}: // fast path that avoids the three-way select
		return nil
	default:
	}
	select {
	case c.calls.slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-c.ended:
		return c.Err()
	}
}

// add registers a call. The caller must have acquired a slot.
func (s *calls) add() (uint64, *call, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting == nil {
		<-s.slots
		return 0, nil, s.err
	}
	var w *call
	if n := len(s.free); n > 0 {
		w, s.free = s.free[n-1], s.free[:n-1]
	} else {
		w = &call{done: make(chan struct{}, 1)}
	}
	s.last++
	s.waiting[s.last] = w
	return s.last, w, nil
}

// release recycles a call and frees its slot. No other goroutine may still complete the call.
func (s *calls) release(w *call) {
	s.mu.Lock()
	s.releaseLocked(w)
	s.mu.Unlock()
}

func (s *calls) releaseLocked(w *call) {
	*w = call{done: w.done}
	s.free = append(s.free, w)
	<-s.slots
}

// withdraw removes a call that was not sent, unless the connection has ended.
func (s *calls) withdraw(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := s.waiting[id]; w != nil {
		delete(s.waiting, id)
		s.releaseLocked(w)
	}
}

// abandon marks a call as abandoned so that finish releases it. It returns false if the call has
// already finished.
func (s *calls) abandon(id uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.waiting[id]
	if w != nil {
		w.abandoned = true
	}
	return w != nil
}

// finish delivers a response. It returns false if no call has that ID.
func (s *calls) finish(h header, answer []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.waiting[h.id]
	if w == nil {
		return false
	}
	delete(s.waiting, h.id)
	switch {
	case w.abandoned:
		s.releaseLocked(w)
		return true
	case h.flags&flagReason != 0:
		w.err = reason(h.status).err()
	default:
		w.status, w.response = h.status, answer
	}
	w.done <- struct{}{}
	return true
}

// fail fails all pending and future calls with err. Calls are no longer reused afterward.
func (s *calls) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.waiting {
		w.err = err
		w.done <- struct{}{} // buffered, so never blocks
	}
	s.waiting, s.err = nil, err
}
