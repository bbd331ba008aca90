package server

import (
	"log/slog"
	"maps"
	"math"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/server/internal/base/capacity"
)

// Shares of the process's file descriptors, in percent. The ports are limited because anyone who
// can reach one can open connections without a token. The rest is for storage, other nodes and the
// guaranteed part of each upstream's pool.
const (
	unauthenticatedShare = 6 // of the TCP port; package capacity has the share of all clients
	adminShare           = 10
	upstreamShare        = 25 // see upstream.Config.ExtraConnections
)

// extraConnections returns how far the pools of all upstreams may grow together: to their share of
// the descriptors, and to as many calls as fit in half of the memory limit.
func extraConnections(descriptors, memoryLimit int64) int {
	return int(max(min(descriptors*upstreamShare/100, memoryLimit/2/capacity.CallMemory, math.MaxInt32), 1))
}

// adminConnections returns the bounds of the admin port. It needs no reserve, because its requests are short.
func adminConnections(descriptors int64) capacity.Bounds {
	return capacity.Bounds{Limit: capacity.AdminConnections, Common: descriptors * adminShare / 100}
}

// unknownDescriptors is the assumed descriptor limit if the system does not report one.
const unknownDescriptors = 10_240

// limitLogInterval is the minimum interval between warnings that a port is full.
const limitLogInterval = time.Minute

// A boundedListener immediately closes connections that the firewall denies, or for which its limiter can
// make no room.
type boundedListener struct {
	net.Listener
	limiter    *capacity.Limiter   // several ports can have it in common
	admits     func(net.Conn) bool // the firewall check; nil allows all
	log        *slog.Logger
	lastWarned time.Time // time of the last warning; owned by the accepting goroutine

	mu    sync.Mutex
	conns map[*countedConn]struct{} // open connections
}

// bounded wraps l with a connection limit and the firewall.
func (s *dataPlane) bounded(l net.Listener, limiter *capacity.Limiter) net.Listener {
	b := &boundedListener{Listener: l, limiter: limiter, admits: s.firewall.Admits, log: s.log}
	s.firewall.Watch(b.recheck)
	return b
}

func (l *boundedListener) Accept() (net.Conn, error) {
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
			if l.allows(c) { // again, because recheck may have missed the connection
				return c.withSocket(), nil
			}
			_ = c.Close()
			continue
		}
		_ = nc.Close()
		if now := time.Now(); now.Sub(l.lastWarned) >= limitLogInterval {
			l.lastWarned = now
			open, _ := l.limiter.Counts()
			l.log.Warn("rejecting connections: connection limit reached", "addr", l.Addr().String(), "limit", open)
		}
	}
}

// allows applies the firewall, which has no rules for in-memory connections.
func (l *boundedListener) allows(c *countedConn) bool {
	_, isTCP := c.Conn.(*net.TCPConn)
	return !isTCP || l.admits == nil || l.admits(c.Conn)
}

// enter registers c as open. It returns false if the limit is reached.
func (l *boundedListener) enter(c *countedConn) bool {
	if c.hold = l.limiter.Accept(c.Conn); c.hold == nil {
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

// recheck closes the open connections that the firewall now denies.
func (l *boundedListener) recheck() {
	l.mu.Lock()
	open := slices.Collect(maps.Keys(l.conns))
	l.mu.Unlock()
	for _, c := range open {
		if !l.allows(c) {
			_ = c.Close()
		}
	}
}

// A countedConn is a connection that counts against a boundedListener's limit.
type countedConn struct {
	net.Conn
	of   *boundedListener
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

// trackRequests is an http.Server.ConnState hook that protects connections with a request from being reclaimed.
func trackRequests(nc net.Conn, state http.ConnState) {
	switch state {
	case http.StateActive:
		_ = capacity.ConnOf(nc).Begin() // the client then sees a closed connection, as after an idle timeout
	case http.StateIdle:
		capacity.ConnOf(nc).End()
	}
}

// descriptors returns the process's limit on open file descriptors.
func descriptors(read func(string) ([]byte, error)) int64 {
	data, err := read("/proc/self/limits")
	if err != nil {
		return unknownDescriptors
	}
	for line := range strings.Lines(string(data)) {
		if rest, ok := strings.CutPrefix(line, "Max open files"); ok {
			soft, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
			if n, err := strconv.ParseInt(soft, 10, 64); err == nil {
				return n
			}
		}
	}
	return unknownDescriptors
}
