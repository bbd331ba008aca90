package frontend

import (
	"maps"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// net/http runs at most maxH2Streams handlers for a connection, and counts those whose stream has been reset. A
// session's call outlasts its stream, so abandoned calls would block a connection that a proxy uses for many
// users. Only some requests therefore run in their handler, which is faster. The other handlers return soon
// after a reset.

const (
	maxInHandler = 64 // per connection

	// resetGrace is how long a handler waits for its request after a reset. It limits the rate at which a client
	// can start requests that it resets.
	resetGrace = 100 * time.Millisecond
)

// handlersKey is the context key of an *atomic.Int32 that counts a connection's POST requests.
type handlersKey struct{}

// postHTTP2 serves a POST request over HTTP/2.
func (f *Frontend) postHTTP2(w http.ResponseWriter, r *http.Request) {
	if handlers, ok := r.Context().Value(handlersKey{}).(*atomic.Int32); ok {
		if handlers.Add(1) > maxInHandler {
			handlers.Add(-1)
			f.serveDetachable(w, r)
			return
		}
		defer handlers.Add(-1)
	}
	growStack(false)
	f.serve(w, r, false)
}

// serveDetachable serves r in a new goroutine. Like any request, it is in f.running, for which a shutdown waits.
func (f *Frontend) serveDetachable(w http.ResponseWriter, r *http.Request) {
	d := &detachableWriter{w: w, header: make(http.Header)}
	ended := make(chan any, 1)
	go func() {
		defer func() { ended <- recover() }() // serve lets only http.ErrAbortHandler pass
		growStack(false)
		f.serve(d, r, false)
	}()
	var aborted any
	select {
	case aborted = <-ended:
	case <-r.Context().Done():
		select {
		case aborted = <-ended:
		case <-time.After(resetGrace):
		}
	}
	if d.detach(); aborted != nil {
		panic(aborted)
	}
}

// A detachableWriter is a ResponseWriter that fails, instead of panicking, after its handler has returned.
type detachableWriter struct {
	header     http.Header
	copyHeader sync.Once

	mu sync.RWMutex        // shared by all uses, because a deadline must be able to interrupt a write
	w  http.ResponseWriter // nil once detached
}

func (d *detachableWriter) detach() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.w = nil
}

// use calls do unless d is detached.
func (d *detachableWriter) use(do func() error) error {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.w == nil {
		return http.ErrAbortHandler
	}
	return do()
}

// respond is like use, for an operation that sends the headers.
func (d *detachableWriter) respond(do func() error) error {
	return d.use(func() error {
		d.copyHeader.Do(func() { maps.Copy(d.w.Header(), d.header) })
		return do()
	})
}

func (d *detachableWriter) Header() http.Header { return d.header }

func (d *detachableWriter) WriteHeader(status int) {
	_ = d.respond(func() error {
		d.w.WriteHeader(status)
		return nil
	})
}

func (d *detachableWriter) Write(p []byte) (n int, err error) {
	err = d.respond(func() (err error) {
		n, err = d.w.Write(p)
		return err
	})
	return n, err
}

func (d *detachableWriter) FlushError() error {
	return d.respond(func() error { return http.NewResponseController(d.w).Flush() })
}

func (d *detachableWriter) SetReadDeadline(t time.Time) error {
	return d.use(func() error { return http.NewResponseController(d.w).SetReadDeadline(t) })
}

func (d *detachableWriter) SetWriteDeadline(t time.Time) error {
	return d.use(func() error { return http.NewResponseController(d.w).SetWriteDeadline(t) })
}
