package auth

import (
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
)

// A wakeup is a channel with room for one signal.
type wakeup chan struct{}

func (w wakeup) send() {
	wait.Wake(w)
}

// A latch opens once and stays open.
type latch struct {
	opened chan struct{}
	open   func()
}

func newLatch() latch {
	opened := make(chan struct{})
	return latch{opened, sync.OnceFunc(func() { close(opened) })}
}

func (l latch) isOpen() bool {
	select {
	case <-l.opened:
		return true
	default:
		return false
	}
}

// wait returns when l is open, ctx is done or the timeout has passed.
func (l latch) wait(ctx context.Context, timeout time.Duration) {
	_ = wait.SleepOr(ctx, timeout, l.opened)
}
