package httpclient

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// earlyClose is how soon after a response a close suggests that the upstream does not support
	// keep-alive, although it has not said so. A call that races with such a close is lost.
	earlyClose = time.Second

	// earlyCloseLimit is the number of early closes at which connection reuse is suspended.
	earlyCloseLimit = 3

	// reusePause is how long reuse is then suspended. Early closes are counted until there has been
	// none for twice as long.
	reusePause = time.Minute

	// idleTimeoutMemory is how long an observed idle timeout applies. The close may have been a
	// restart, and learning it again normally costs only a new connection.
	idleTimeoutMemory = 10 * time.Minute
)

// A closeHistory infers from closed connections how long an upstream leaves idle connections open.
// It is safe for concurrent use.
type closeHistory struct {
	hasCloses atomic.Bool // a close was recorded; until then idleLimit takes no lock

	mu          sync.Mutex
	early       int       // early closes that count
	lastEarly   time.Time // time of the last early close
	pausedUntil time.Time
	timeout     time.Duration // the shortest idle time that a connection did not survive
	timeoutEnds time.Time
}

// A closedConn describes a pooled connection that the upstream has closed.
type closedConn struct {
	opened, idleSince time.Time

	// lostFirstReuse is set if the close cost the second request on the connection. That is enough
	// to suspend reuse, because the next call would probably be lost too.
	lostFirstReuse bool
}

func (h *closeHistory) record(c closedConn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.hasCloses.Store(true)
	now := time.Now()
	if idle := now.Sub(c.idleSince); idle >= earlyClose {
		if idle < h.timeout || !now.Before(h.timeoutEnds) {
			h.timeout, h.timeoutEnds = idle, now.Add(idleTimeoutMemory)
		}
		return
	}
	if now.Sub(h.lastEarly) > 2*reusePause {
		h.early = 0
	}
	// A restart closes all connections at once, and counts as one close.
	if !c.opened.Before(h.lastEarly) {
		h.early, h.lastEarly = h.early+1, now
	} else if !c.lostFirstReuse {
		return
	}
	if h.early >= earlyCloseLimit || c.lostFirstReuse {
		h.pausedUntil = now.Add(reusePause)
	}
}

// idleLimit returns how long a connection may stay idle from now, at most limit. It returns 0 while
// reuse is suspended.
func (h *closeHistory) idleLimit(now time.Time, limit time.Duration) time.Duration {
	if !h.hasCloses.Load() {
		return limit
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case now.Before(h.pausedUntil):
		return 0
	case now.Before(h.timeoutEnds):
		return min(limit, h.timeout/2)
	default:
		return limit
	}
}
