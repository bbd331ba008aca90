package upstream

import (
	"context"
	"sync/atomic"
	"time"
)

// resumeIdleTimeout is how long a resumed stream may be silent before it is resumed again. The
// limit doubles after each silence. The MCP reference server stores events that occur after a
// resumption without sending them, so the response arrives only on another resumption.
const resumeIdleTimeout = 3 * time.Second

// An idleWatchdog closes a connection when no event arrives in time. Its recordActivity, expired
// and stop methods accept a nil receiver.
type idleWatchdog struct {
	timeout time.Duration
	cancel  context.CancelFunc
	timer   *time.Timer
	fired   atomic.Bool
}

// newIdleWatchdog returns an idleWatchdog and the context for its connection. The caller must call
// stop.
func newIdleWatchdog(ctx context.Context, quiet time.Duration) (context.Context, *idleWatchdog) {
	ctx, cancel := context.WithCancel(ctx)
	return ctx, &idleWatchdog{timeout: quiet, cancel: cancel}
}

// start starts the timer once the connection is open.
func (v *idleWatchdog) start() {
	v.timer = time.AfterFunc(v.timeout, func() {
		v.fired.Store(true)
		v.cancel()
	})
}

// recordActivity resets the timer after an event.
func (v *idleWatchdog) recordActivity() {
	if v != nil {
		v.timer.Reset(v.timeout)
	}
}

// expired reports whether the idleWatchdog closed the connection.
func (v *idleWatchdog) expired() bool { return v != nil && v.fired.Load() }

func (v *idleWatchdog) stop() {
	if v == nil {
		return
	}
	if v.timer != nil {
		v.timer.Stop()
	}
	v.cancel()
}
