// Package coalesce combines the small writes of TLS into fewer system calls. TLS writes each record of 16 KiB
// separately, and net/http flushes an HTTP/2 connection three times for each response.
package coalesce

import (
	"crypto/tls"
	"net"
	"runtime"
	"sync"
	"time"
)

// maxQueued is the number of queued bytes at which Write waits for the socket. A connection holds at most two
// queues, of which one is being sent, and an idle connection holds none.
const maxQueued = 128 << 10

var queues = sync.Pool{New: func() any { return new([]byte) }}

// A Listener accepts connections of type *Conn.
type Listener struct{ net.Listener }

// Accept implements net.Listener.
func (l Listener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &Conn{Conn: nc}, nil
}

// A Conn is a connection below TLS. It passes each write on unchanged, until Hold or WriteBehind is called. A
// failed write of queued bytes fails all later writes, because TLS cannot continue after a gap.
type Conn struct {
	net.Conn

	sending sync.Mutex // held while a queue is sent, which keeps the queues in order
	senders sync.WaitGroup

	mu          sync.Mutex
	queue       *[]byte // nil if empty
	held        bool
	behind      bool
	hasDeadline bool
	scheduled   bool // a sender will take the queue
	err         error
}

// Below returns the Conn below the TLS connection nc, or nil.
func Below(nc net.Conn) *Conn {
	secure, ok := nc.(*tls.Conn)
	if !ok {
		return nil
	}
	c, _ := secure.NetConn().(*Conn)
	return c
}

// NetConn returns the wrapped connection.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// Hold queues later writes until Release is called.
func (c *Conn) Hold() { c.set(&c.held, true) }

// Release ends Hold, and sends the queued bytes.
func (c *Conn) Release() error {
	c.set(&c.held, false)
	return c.flush()
}

// WriteBehind queues all later writes, and sends them once the goroutines that are ready to run have added theirs.
// A write with a deadline still waits for the socket, so closing the TLS connection sends everything.
func (c *Conn) WriteBehind() { c.set(&c.behind, true) }

func (c *Conn) set(flag *bool, value bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	*flag = value
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) {
	queued, wait, err := c.enqueue(p)
	switch {
	case err != nil:
	case !queued:
		c.sending.Lock()
		defer c.sending.Unlock()
		return c.Conn.Write(p)
	case wait:
		err = c.flush()
	}
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// enqueue adds p to the queue if writes are being combined, and reports whether the caller must send the queue.
func (c *Conn) enqueue(p []byte) (queued, wait bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil || c.queue == nil && !c.held && !c.behind {
		return false, false, c.err
	}
	if c.queue == nil {
		c.queue = queues.Get().(*[]byte)
	}
	*c.queue = append(*c.queue, p...)
	wait = len(*c.queue) >= maxQueued || !c.held && (!c.behind || c.hasDeadline)
	if !wait && !c.held && !c.scheduled {
		c.scheduled = true
		c.senders.Go(c.sendSoon)
	}
	return true, wait, nil
}

// sendSoon sends the queue in the background. No writer sees its error, so it lets the reader fail.
func (c *Conn) sendSoon() {
	runtime.Gosched()
	if c.flush() != nil {
		_ = c.Conn.Close()
	}
}

// flush returns when all bytes that were queued before it have been sent.
func (c *Conn) flush() error {
	c.sending.Lock()
	defer c.sending.Unlock()
	c.mu.Lock()
	queue, err := c.queue, c.err
	c.queue, c.scheduled = nil, false
	c.mu.Unlock()
	if queue == nil || err != nil {
		return err
	}
	if _, err = c.Conn.Write(*queue); err != nil {
		c.fail(err)
	}
	*queue = (*queue)[:0]
	queues.Put(queue)
	return err
}

func (c *Conn) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err = err
}

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	c.set(&c.hasDeadline, !t.IsZero())
	return c.Conn.SetDeadline(t)
}

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	c.set(&c.hasDeadline, !t.IsZero())
	return c.Conn.SetWriteDeadline(t)
}

// Close closes the connection, and discards the queued bytes.
func (c *Conn) Close() error {
	c.fail(net.ErrClosed)
	err := c.Conn.Close()
	c.senders.Wait()
	return err
}
