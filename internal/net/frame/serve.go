package frame

import (
	"context"
	"runtime/debug"
	"sync"
)

const (
	maxReusedBody = 64 << 10 // largest body buffer retained for reuse, in bytes
	idleWorkers   = 64       // maximum idle workers per connection
)

// A Handler serves the peer's calls.
type Handler interface {
	// ServeFrame handles one call. It is called concurrently, up to Options.MaxConcurrent times per
	// connection. ctx is canceled when the caller cancels or the connection ends, and the response
	// is then discarded. body is valid only until ServeFrame returns, and answer must not be
	// modified afterward.
	ServeFrame(ctx context.Context, op uint16, body []byte) (status uint8, answer []byte)
}

// A HandlerFunc adapts a function to the Handler interface.
type HandlerFunc func(ctx context.Context, op uint16, body []byte) (status uint8, answer []byte)

// ServeFrame calls f.
func (f HandlerFunc) ServeFrame(ctx context.Context, op uint16, body []byte) (uint8, []byte) {
	return f(ctx, op, body)
}

// A request is an incoming call that awaits its response.
type request struct {
	id   uint64
	op   uint16
	body []byte

	ctx       context.Context
	cancel    context.CancelFunc
	cancelled bool // canceled by the caller; guarded by requests.mu
}

var requestPool = sync.Pool{New: func() any { return new(request) }}

func newRequest(h header) *request {
	r := requestPool.Get().(*request)
	r.id, r.op = h.id, h.op
	if cap(r.body) < h.size {
		r.body = make([]byte, h.size)
	}
	r.body = r.body[:h.size]
	return r
}

func (r *request) free() {
	if r.cancel != nil {
		r.cancel()
	}
	body := r.body[:0]
	if cap(body) > maxReusedBody {
		body = nil
	}
	*r = request{body: body}
	requestPool.Put(r)
}

// requests is the server side of a connection. The reader adds requests and workers take them.
//
// A request is removed from running just before its response is queued, because the caller may send
// its next call as soon as it sees the response. The worker stays busy until the outbox has
// accepted the response.
type requests struct {
	queue chan *request // never full: its capacity is MaxInFlight

	mu        sync.Mutex
	running   map[uint64]*request
	bodyBytes int           // total body size of running, in bytes
	busy      int           // admitted requests whose response is not yet queued or dropped
	workers   int           // worker goroutines; at least busy, unless at MaxConcurrent
	draining  chan struct{} // if not nil, new calls are rejected; closed when busy reaches 0
}

func newRequests(maxInFlight int) requests {
	return requests{queue: make(chan *request, maxInFlight), running: make(map[uint64]*request)}
}

// admit reserves capacity for a call with a body of size bytes. It returns 0 on success, or the
// reason for rejection. Only the reader calls admit, and it calls begin before admitting the next
// call.
func (c *Conn) admit(size int) reason {
	if c.o.Handler == nil {
		return reasonNone
	}
	s := &c.requests
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.draining != nil:
		return reasonDraining
	case len(s.running) >= c.o.MaxInFlight, s.bodyBytes > 0 && s.bodyBytes+size > c.o.MaxBuffered:
		return reasonBusy
	default:
		s.busy++
		s.bodyBytes += size
		return 0
	}
}

// dispatch hands an admitted call to a worker. It returns false if a call with the same ID is
// already running.
func (c *Conn) dispatch(ctx context.Context, r *request) bool {
	if c.o.CallTimeout > 0 {
		r.ctx, r.cancel = context.WithTimeout(ctx, c.o.CallTimeout)
	} else {
		r.ctx, r.cancel = context.WithCancel(ctx)
	}
	s := &c.requests
	s.mu.Lock()
	if _, ok := s.running[r.id]; ok {
		s.mu.Unlock()
		return false
	}
	s.running[r.id] = r
	spawn := s.busy > s.workers && s.workers < c.o.MaxConcurrent
	if spawn {
		s.workers++
	}
	s.mu.Unlock()
	s.queue <- r
	if spawn {
		c.wg.Go(c.work)
	}
	return true
}

// cancelRequest cancels the context of the handler for id, if it is still running.
func (c *Conn) cancelRequest(id uint64) {
	s := &c.requests
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.running[id]; r != nil {
		r.cancelled = true
		r.cancel()
	}
}

// work serves requests until the connection ends or too many workers are idle.
func (c *Conn) work() {
	for r := range c.requests.queue {
		c.serve(r)
		if c.retire() {
			return
		}
	}
}

// retire marks a worker as idle and reports whether it should exit.
func (c *Conn) retire() bool {
	s := &c.requests
	s.mu.Lock()
	defer s.mu.Unlock()
	s.busy--
	if s.busy == 0 && s.draining != nil {
		close(s.draining)
	}
	if s.workers-s.busy <= idleWorkers {
		return false
	}
	s.workers--
	return true
}

func (c *Conn) serve(r *request) {
	answer := header{id: r.id, op: r.op, flags: flagResponse}
	var body []byte
	if r.ctx.Err() != context.Canceled { // after a timeout, the handler still runs and reports it
		answer, body = c.handle(r, answer)
	}
	s := &c.requests
	s.mu.Lock()
	delete(s.running, r.id)
	s.bodyBytes -= len(r.body)
	if r.cancelled {
		answer, body = answer.withReason(reasonCancelled), nil
	}
	s.mu.Unlock()
	// An error here means that the connection ended, which Run reports.
	_ = c.out.put(context.Background(), answer, body)
	r.free()
}

// handle runs the handler and returns the response, based on the header h.
func (c *Conn) handle(r *request, h header) (answer header, body []byte) {
	if c.o.Panicked != nil {
		defer func() {
			if v := recover(); v != nil {
				c.o.Panicked(r.op, v, debug.Stack())
				answer, body = h.withReason(reasonPanic), nil
			}
		}()
	}
	h.status, body = c.o.Handler.ServeFrame(r.ctx, r.op, r.body)
	if len(body) > c.o.MaxBody {
		return h.withReason(reasonResponseTooLarge), nil
	}
	return h, body
}

// drain stops accepting calls and returns a channel that is closed when all calls have finished.
func (s *requests) drain() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining == nil {
		s.draining = make(chan struct{})
		if s.busy == 0 {
			close(s.draining)
		}
	}
	return s.draining
}
