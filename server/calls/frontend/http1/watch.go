package http1

import (
	"errors"
	"sync/atomic"
	"time"
)

// watchAfter is how long a POST runs before the server starts to watch for a disconnect.
const watchAfter = 250 * time.Millisecond

var errClientGone = errors.New("the client has closed the connection")

// A watch detects a client disconnect while a request runs. It uses a one-byte read, which may
// instead return the start of the next request. That byte is saved, and the watch stops.
type watch struct {
	c            *conn
	timer        *time.Timer
	armed        bool          // set once the request is read; owned by the connection's goroutine
	done         atomic.Bool   // the response is complete, so a read error is not a disconnect
	ended        chan struct{} // capacity 1; signaled when awaitRead has set n and disconnected
	ahead        [1]byte
	n            int // bytes in ahead
	disconnected bool
}

func (w *watch) init(c *conn) {
	w.c, w.ended = c, make(chan struct{}, 1)
	w.timer = time.AfterFunc(time.Hour, w.awaitRead)
	w.timer.Stop()
}

// arm starts watching after the whole request has been read. It does nothing if pipelined input is
// buffered, which shows that the client is present.
func (w *watch) arm(after time.Duration) {
	if !w.armed && w.c.r == w.c.w {
		w.armed = true
		w.timer.Reset(after)
	}
}

// awaitRead blocks on the timer's goroutine until the client sends data or disconnects.
func (w *watch) awaitRead() {
	defer func() { w.ended <- struct{}{} }()
	w.n, w.disconnected = 0, false
	_ = w.c.nc.SetReadDeadline(time.Time{})
	if w.done.Load() { // disarm may have set its deadline before ours
		return
	}
	n, err := w.c.nc.Read(w.ahead[:])
	w.n = n
	if err != nil && !w.done.Load() {
		w.disconnected = true
		w.c.cancel(errClientGone)
	}
}

// disarm stops the watch, buffers any byte that it read, and reports whether the client is still
// connected.
func (w *watch) disarm() bool {
	if !w.armed {
		return true
	}
	w.armed = false
	if w.timer.Stop() {
		return true
	}
	w.done.Store(true)
	w.c.idleBy = time.Time{}
	_ = w.c.nc.SetReadDeadline(longAgo) // interrupts the read
	<-w.ended
	w.done.Store(false)
	w.c.r, w.c.w = 0, copy(w.c.buf, w.ahead[:w.n])
	return !w.disconnected
}

var longAgo = time.Unix(1, 0)
