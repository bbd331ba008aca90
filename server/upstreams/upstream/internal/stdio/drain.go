package stdio

import (
	"sync"
	"time"
)

// A Gate counts the running calls of a process, and rejects new calls once the process is draining.
type Gate struct {
	mu       sync.Mutex
	calls    int
	lastUsed time.Time // see DrainIfIdle
	draining chan struct{}
	drained  chan struct{}
}

// Enter admits a call, unless the process is draining. On success, the caller must call Exit.
func (g *Gate) Enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.IsDraining() {
		return false
	}
	g.calls++
	return true
}

// Continue is like Enter, for a call that the process has begun. It also succeeds during a drain that still
// waits for a call.
func (g *Gate) Continue() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.IsDraining() && g.calls == 0 {
		return false
	}
	g.calls++
	return true
}

// Exit ends a call that was admitted.
func (g *Gate) Exit() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lastUsed = time.Now()
	if g.calls--; g.calls == 0 && g.IsDraining() {
		close(g.drained)
	}
}

// DrainIfIdle drains the process if it has had no call and no Touch for d, and reports whether it did.
func (g *Gate) DrainIfIdle(d time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.calls > 0 || g.IsDraining() || time.Since(g.lastUsed) < d {
		return false
	}
	close(g.draining)
	close(g.drained)
	return true
}

// Idle returns the time since the last call ended, or since the last Touch.
func (g *Gate) Idle() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return time.Since(g.lastUsed)
}

// Touch restarts the idle time.
func (g *Gate) Touch() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lastUsed = time.Now()
}

// Calls returns the number of running calls.
func (g *Gate) Calls() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.calls
}

// Drain permanently stops admitting calls. It returns a channel that is closed when no call is running.
func (g *Gate) Drain() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.IsDraining() {
		if close(g.draining); g.calls == 0 {
			close(g.drained)
		}
	}
	return g.drained
}

// Draining returns a channel that the first call of Drain closes.
func (g *Gate) Draining() <-chan struct{} { return g.draining }

// IsDraining reports whether Drain was called.
func (g *Gate) IsDraining() bool {
	select {
	case <-g.draining:
		return true
	default:
		return false
	}
}

// Accepting reports whether the slot has a process that is not draining, and returns its running calls.
func (sl *Slot) Accepting() (calls int, ok bool) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.child == nil || sl.child.IsDraining() {
		return 0, false
	}
	return sl.child.Calls(), true
}

// Drain calls [Gate.Drain] for the slot's process. The channel is already closed if there is none.
func (sl *Slot) Drain() <-chan struct{} {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.child != nil {
		return sl.child.Drain()
	}
	empty := make(chan struct{})
	close(empty)
	return empty
}

// StopIfIdle drains the slot's process if it has started and has been idle for d. It reports whether the slot still
// has a process, or is about to start one.
func (sl *Slot) StopIfIdle(d time.Duration) bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.child != nil && sl.start == nil {
		sl.child.DrainIfIdle(d)
	}
	return sl.child != nil || sl.start != nil
}
