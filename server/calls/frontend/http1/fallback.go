package http1

import (
	"bytes"
	"crypto/tls"
	"net"
	"sync"
)

// A fallbackListener is the listener through which net/http receives the connections that the fast
// path does not serve.
type fallbackListener struct {
	addr  net.Addr
	conns chan net.Conn
	once  sync.Once
	done  chan struct{} // closed by Close
}

func newFallbackListener(addr net.Addr) *fallbackListener {
	return &fallbackListener{addr: addr, conns: make(chan net.Conn), done: make(chan struct{})}
}

// handOff passes nc and the bytes already read from it to net/http. It returns false if the
// listener is closed.
func (l *fallbackListener) handOff(nc net.Conn, begin []byte) bool {
	if len(begin) > 0 {
		replay := &handoffConn{Conn: nc, prefix: bytes.Clone(begin)}
		if _, secure := nc.(*tls.Conn); secure {
			nc = handoffTLSConn{replay}
		} else {
			nc = replay
		}
	}
	select {
	case l.conns <- nc:
		return true
	case <-l.done:
		return false
	}
}

func (l *fallbackListener) Accept() (net.Conn, error) {
	select {
	case nc := <-l.conns:
		return nc, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *fallbackListener) Close() error {
	l.once.Do(func() { close(l.done) })
	return nil
}

func (l *fallbackListener) Addr() net.Addr { return l.addr }

// A handoffConn first replays the bytes that the fast path has read.
type handoffConn struct {
	net.Conn
	prefix []byte
}

func (c *handoffConn) Read(p []byte) (int, error) {
	if len(c.prefix) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.prefix)
	if c.prefix = c.prefix[n:]; len(c.prefix) == 0 {
		c.prefix = nil // it may be large, and connections are long-lived
	}
	return n, nil
}

// NetConn returns the wrapped connection.
func (c *handoffConn) NetConn() net.Conn { return c.Conn }

// CloseWrite is called by net/http before it closes a connection on which the client is still
// sending.
func (c *handoffConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

// handoffTLSConn is a handoffConn with TLS.
type handoffTLSConn struct{ *handoffConn }

// ConnectionState lets net/http set Request.TLS.
func (c handoffTLSConn) ConnectionState() tls.ConnectionState {
	return c.Conn.(*tls.Conn).ConnectionState()
}
