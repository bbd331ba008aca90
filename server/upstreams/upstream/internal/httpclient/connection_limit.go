package httpclient

import "sync"

// A ConnLimit limits the connections that all upstreams of a node hold beyond their guaranteed part
// of the pool. It keeps large pools within the node's file descriptors and memory. Idle connections
// get at most a quarter of it, so that they cannot lock calls out.
type ConnLimit struct {
	size int

	mu         sync.Mutex
	used, idle int // used includes idle
}

// NewConnLimit returns a limit of size connections.
func NewConnLimit(size int) *ConnLimit { return &ConnLimit{size: size} }

// Size returns the maximum number of connections.
func (a *ConnLimit) Size() int { return a.size }

// InUse returns the number of connections that are counted, including idle connections.
func (a *ConnLimit) InUse() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.used
}

// TryAcquire counts the connection of one call, and reports false if there is no room for it.
func (a *ConnLimit) TryAcquire() bool { return a.acquire(forCall) }

// Release returns the connection of one call.
func (a *ConnLimit) Release() { a.release(forCall, 1) }

// A connKind is the category under which a connection limit counts a connection.
type connKind bool

const (
	forCall connKind = false
	forIdle connKind = true
)

// acquire counts one connection, and reports false if there is no room for it.
func (a *ConnLimit) acquire(u connKind) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.used >= a.size || u == forIdle && a.idle >= a.size/4 {
		return false
	}
	if a.used++; u == forIdle {
		a.idle++
	}
	return true
}

// release returns n connections.
func (a *ConnLimit) release(u connKind, n int) {
	if n == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.used -= n; u == forIdle {
		a.idle -= n
	}
}
