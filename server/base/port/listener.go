package port

import (
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/server/base/capacity"
)

// limitLogInterval is the minimum interval between warnings that a port is full.
const limitLogInterval = time.Minute

// A BoundedListener immediately closes connections that the firewall denies, or for which its limiter can
// make no room.
type BoundedListener struct {
	net.Listener
	Limiter    *capacity.Limiter // several ports can have it in common
	admits     func(net.Conn) bool
	log        *slog.Logger
	lastWarned time.Time // time of the last warning; owned by the accepting goroutine

	mu    sync.Mutex
	conns map[*countedConn]struct{} // open connections
}

// NewBoundedListener returns l with a limit on connections. admits is the firewall check.
func NewBoundedListener(l net.Listener, limiter *capacity.Limiter, admits func(net.Conn) bool, log *slog.Logger) *BoundedListener {
	return &BoundedListener{Listener: l, Limiter: limiter, admits: admits, log: log}
}

// Accept returns the next connection that the firewall and the limit allow.
func (l *BoundedListener) Accept() (net.Conn, error) {
	for {
		nc, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &countedConn{Conn: nc, of: l}
		if !l.allows(c) { // first, so that a denied address cannot displace a connection
			_ = nc.Close()
			continue
		}
		if l.enter(c) {
			if l.allows(c) { // again, because Recheck may have missed the connection
				return c.withSocket(), nil
			}
			_ = c.Close()
			continue
		}
		_ = nc.Close()
		if now := time.Now(); now.Sub(l.lastWarned) >= limitLogInterval {
			l.lastWarned = now
			open, _ := l.Limiter.Counts()
			l.log.Warn("rejecting connections: connection limit reached", "addr", l.Addr().String(), "limit", open)
		}
	}
}

// allows applies the firewall, which has no rules for in-memory connections.
func (l *BoundedListener) allows(c *countedConn) bool {
	_, isTCP := c.Conn.(*net.TCPConn)
	return !isTCP || l.admits(c.Conn)
}

// enter registers c as open. It returns false if the limit is reached.
func (l *BoundedListener) enter(c *countedConn) bool {
	if c.hold = l.Limiter.Accept(c.Conn); c.hold == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conns == nil {
		l.conns = make(map[*countedConn]struct{})
	}
	l.conns[c] = struct{}{}
	return true
}

// Recheck closes the open connections that the firewall now denies.
func (l *BoundedListener) Recheck() {
	l.mu.Lock()
	open := slices.Collect(maps.Keys(l.conns))
	l.mu.Unlock()
	for _, c := range open {
		if !l.allows(c) {
			_ = c.Close()
		}
	}
}

// A countedConn is a connection that counts against a BoundedListener's limit.
type countedConn struct {
	net.Conn
	of   *BoundedListener
	hold *capacity.Conn
}

// Capacity lets capacity.ConnOf find the hold.
func (c *countedConn) Capacity() *capacity.Conn { return c.hold }

func (c *countedConn) Close() error {
	c.of.mu.Lock()
	delete(c.of.conns, c)
	c.of.mu.Unlock()
	c.hold.Release() // first, so that a client that sees the close can reconnect immediately
	return c.Conn.Close()
}

// A countedSocket is a countedConn with the methods of its socket, such as CloseWrite and vectored writes.
type countedSocket struct {
	*net.TCPConn
	counted *countedConn
}

func (c *countedConn) withSocket() net.Conn {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		return &countedSocket{tcp, c}
	}
	return c
}

func (c *countedSocket) Capacity() *capacity.Conn { return c.counted.hold }

func (c *countedSocket) Close() error { return c.counted.Close() }

// TrackRequests is an http.Server.ConnState hook that protects connections with a request from being reclaimed.
func TrackRequests(nc net.Conn, state http.ConnState) {
	switch state {
	case http.StateActive:
		_ = capacity.ConnOf(nc).Begin() // the client then sees a closed connection, as after an idle timeout
	case http.StateIdle:
		capacity.ConnOf(nc).End()
	}
}
