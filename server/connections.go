package server

import (
	"log/slog"
	"maps"
	"math"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Shares of the process's file descriptors, in percent. The ports are limited because anyone who
// can reach one can open connections without a token. The rest is for storage, other nodes and the
// guaranteed part of each upstream's pool.
const (
	mcpShare      = 60
	adminShare    = 10
	upstreamShare = 25 // see upstream.Config.ExtraConnections
)

// callMemory is the memory that one call in flight is assumed to take, with TLS on both sides.
const callMemory = 160 << 10

// extraConnections returns how far the pools of all upstreams may grow together: to their share of
// the descriptors, and to as many calls as fit in half of the memory limit.
func extraConnections(descriptors, memoryLimit int64) int {
	return int(max(min(descriptors*upstreamShare/100, memoryLimit/2/callMemory, math.MaxInt32), 1))
}

// unknownDescriptors is the assumed descriptor limit if the system does not report one.
const unknownDescriptors = 10_240

// limitLogInterval is the minimum interval between warnings that a port is full.
const limitLogInterval = time.Minute

// A share is a connection limit that several ports can have in common.
type share struct {
	limit int64
	open  atomic.Int64
}

// newShare returns a share with the given percentage of the file descriptors.
func newShare(percent int64) *share { return &share{limit: descriptors(os.ReadFile) * percent / 100} }

// A boundedListener immediately closes connections that exceed its limit or that the firewall
// denies.
type boundedListener struct {
	net.Listener
	*share
	admits     func(net.Conn) bool // the firewall check; nil allows all
	log        *slog.Logger
	lastWarned time.Time // time of the last warning; owned by the accepting goroutine

	mu    sync.Mutex
	conns map[*countedConn]struct{} // open connections
}

// bounded wraps l with a connection limit and the firewall.
func (s *dataPlane) bounded(l net.Listener, of *share) net.Listener {
	b := &boundedListener{Listener: l, share: of, admits: s.firewall.Admits, log: s.log}
	s.firewall.Watch(b.recheck)
	return b
}

func (l *boundedListener) Accept() (net.Conn, error) {
	for {
		nc, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		tcp, ok := nc.(*net.TCPConn)
		if !ok {
			return nc, nil // an in-memory connection uses no descriptor
		}
		c := &countedConn{TCPConn: tcp, of: l}
		if l.enter(c) {
			if l.admits == nil || l.admits(tcp) { // after enter, so that recheck cannot miss the connection
				return c, nil
			}
			_ = c.Close()
			continue
		}
		_ = tcp.Close()
		if now := time.Now(); now.Sub(l.lastWarned) >= limitLogInterval {
			l.lastWarned = now
			l.log.Warn("rejecting connections: connection limit reached", "addr", l.Addr().String(), "limit", l.limit)
		}
	}
}

// enter registers c as open. It returns false if the limit is reached.
func (l *boundedListener) enter(c *countedConn) bool {
	if l.open.Add(1) > l.limit {
		l.open.Add(-1)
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
		if !l.admits(c) {
			_ = c.Close()
		}
	}
}

// A countedConn is a connection that counts against a boundedListener's limit.
type countedConn struct {
	*net.TCPConn
	of     *boundedListener
	closed atomic.Bool
}

func (c *countedConn) Close() error {
	if !c.closed.Swap(true) {
		c.of.mu.Lock()
		delete(c.of.conns, c)
		c.of.mu.Unlock()
		// Free the slot first, so that a client that sees the close can reconnect immediately.
		c.of.open.Add(-1)
	}
	return c.TCPConn.Close()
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
