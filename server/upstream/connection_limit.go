package upstream

import "sync"

// A connectionLimit limits the connections that all upstreams of a node hold beyond their
// guaranteed part of the pool. It keeps large pools within the node's file descriptors and memory.
// Idle connections get at most a quarter of it, so that they cannot lock calls out.
type connectionLimit struct {
	size int

	mu         sync.Mutex
	used, idle int // used includes idle
}

// newConnectionLimit returns a limit of size connections.
func newConnectionLimit(size int) *connectionLimit { return &connectionLimit{size: size} }

// capacity returns the maximum number of connections.
func (a *connectionLimit) capacity() int { return a.size }

// inUse returns the number of connections that are counted, including idle connections.
func (a *connectionLimit) inUse() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.used
}

// tryAcquire counts the connection of one call, and reports false if there is no room for it.
func (a *connectionLimit) tryAcquire() bool { return a.take(forCall) }

// releaseCall returns the connection of one call.
func (a *connectionLimit) releaseCall() { a.release(forCall, 1) }

// A use is the category under which a connection limit counts a connection.
type use bool

const (
	forCall use = false
	forIdle use = true
)

// take counts one connection, and reports false if there is no room for it.
func (a *connectionLimit) take(u use) bool {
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
func (a *connectionLimit) release(u use, n int) {
	if n == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.used -= n; u == forIdle {
		a.idle -= n
	}
}
