package upstream

import (
	"context"
	"errors"
	"sync"
	"time"
)

// errTimeout is the cancellation cause for a call that timed out.
var errTimeout = errors.New("the call timed out")

// A callTimer cancels a call after timeout without activity, or after longest in total. The
// inactivity timeout is paused while the upstream waits for a response from the client, which may
// need input from a person.
type callTimer struct {
	cancel   context.CancelCauseFunc
	timer    *time.Timer
	timeout  time.Duration
	deadline time.Time

	mu     sync.Mutex
	paused int
}

// startCallTimer starts the timer of a call that has already waited for the given time.
func startCallTimer(ctx context.Context, timeout, longest, waited time.Duration) (context.Context, *callTimer) {
	ctx, cancel := context.WithCancelCause(ctx)
	c := &callTimer{cancel: cancel, timeout: timeout, deadline: time.Now().Add(max(longest, timeout) - waited)}
	c.timer = time.AfterFunc(timeout-waited, func() { cancel(errTimeout) })
	return ctx, c
}

func (c *callTimer) stop() {
	c.timer.Stop()
	c.cancel(nil)
}

// recordActivity restarts the inactivity timeout.
func (c *callTimer) recordActivity() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.resetLocked()
}

func (c *callTimer) pause() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.paused++
	c.resetLocked()
}

func (c *callTimer) resume() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.paused--
	c.resetLocked()
}

// isPaused reports whether the upstream waits for a response from the client.
func (c *callTimer) isPaused() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.paused > 0
}

// resetLocked resets the timer, unless it has already fired and ended the call. c.mu must be held.
func (c *callTimer) resetLocked() {
	if !c.timer.Stop() {
		return
	}
	left := time.Until(c.deadline)
	if c.paused == 0 {
		left = min(left, c.timeout)
	}
	c.timer.Reset(left)
}
