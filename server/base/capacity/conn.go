package capacity

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// minIdle is how long a connection is safe after a request, so that the end of the response is written.
const minIdle = time.Second

// A Conn is the hold of an accepted connection. It is safe for concurrent use, and the methods of a nil Conn
// succeed.
type Conn struct {
	limiter *Limiter
	socket  io.Closer
	opened  time.Time

	requests atomic.Int32          // in flight; negative once the socket is closed
	lastEnd  atomic.Int64          // the time from opened to the end of the latest request, plus 1; 0 if none
	usage    atomic.Pointer[Usage] // of the request that has the connection to itself

	mu     sync.Mutex
	hold   Hold
	holder Holder
	sorted time.Duration // when the hold last became the newest, as in lastEnd
}

const closedConn = -1 << 30

// Accept counts a new connection, or returns nil if there is no room. The limiter closes socket to reclaim it.
// The caller must call Release.
func (l *Limiter) Accept(socket io.Closer) *Conn {
	c := &Conn{limiter: l, socket: socket, opened: time.Now()}
	if c.hold.Owner = c; l.AcquireNow(&c.hold, Holder{}, 1) != nil {
		return nil
	}
	return c
}

// ConnOf returns the hold of nc or of a connection that it wraps, or nil.
func ConnOf(nc net.Conn) *Conn {
	switch c := nc.(type) {
	case interface{ Capacity() *Conn }:
		return c.Capacity()
	case interface{ NetConn() net.Conn }:
		return ConnOf(c.NetConn())
	}
	return nil
}

// Begin marks the connection as in use until End is called. It fails if the connection has just been closed,
// so that no request runs whose response cannot be sent.
func (c *Conn) Begin() error {
	if c != nil && c.requests.Add(1) < 0 {
		return c.limiter.c.Limit.rejection()
	}
	return nil
}

// End ends a request. It does nothing if none has begun.
func (c *Conn) End() {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.usage.Store(nil); c.requests.Load() > 0 {
		now := time.Since(c.opened) + 1
		if c.lastEnd.Store(int64(now)); now-c.sorted >= scanInterval { // orders the holds by idle time, closely enough
			c.sorted = now
			c.limiter.TryAcquire(&c.hold, c.holder, 1)
		}
		c.requests.Add(-1)
	}
}

// Assign counts the connection against the share of who.
func (c *Conn) Assign(who Holder) error { return c.assign(who, true) }

func (c *Conn) assign(who Holder, reclaim bool) (err error) {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.requests.Load() < 0, c.holder == who:
	case reclaim:
		err = c.limiter.AcquireNow(&c.hold, who, 1)
	case who.Upstream == "" && who.User == c.holder.User: // the next call usually has the same upstream
		return nil
	case !c.limiter.TryAcquire(&c.hold, who, 1):
		err = c.limiter.c.Limit.rejection()
	}
	if err == nil {
		c.holder = who
	}
	return err
}

// Release frees the hold of a closed connection. It can be called again.
func (c *Conn) Release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests.Store(closedConn)
	c.hold.Release()
}

// State implements Owner.
func (c *Conn) State() State {
	if u := c.usage.Load(); u != nil {
		return u.State()
	}
	switch {
	case c.requests.Load() != 0:
	case time.Since(c.opened) >= time.Duration(c.lastEnd.Load())+minIdle:
		return Idle
	case c.lastEnd.Load() == 0:
		return Opening
	}
	return InUse
}

// Reclaim implements Owner.
func (c *Conn) Reclaim(limit Limit) bool {
	if u := c.usage.Load(); u != nil && u.Reclaim(limit) || c.requests.CompareAndSwap(0, closedConn) {
		_ = c.socket.Close()
		return true
	}
	return false
}
