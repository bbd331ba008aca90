package cache

import (
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/trace"
)

// A flight coalesces identical concurrent requests that miss in memory. The first request queries
// the outer levels and the upstream, and the others wait for it.
type flight struct {
	key      key
	stamp    stamp
	finished bool
	done     chan struct{}

	// The result, valid once done is closed.
	entry *entry // nil if nothing can be shared; each waiter then calls the upstream
	under key
}

// flights holds the flights in progress. Their number is bounded by the node's concurrent requests.
type flights struct {
	mu  sync.Mutex
	all map[key]*flight
}

// join returns the flight for k. If first is true, the caller has started a new flight and must
// finish it. A flight that began before a relevant invalidation is replaced instead of joined.
func (fs *flights) join(k key, now stamp, stands func(stamp) bool) (f *flight, first bool) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if f = fs.all[k]; f != nil && stands(f.stamp) {
		return f, false
	}
	if fs.all == nil {
		fs.all = make(map[key]*flight)
	}
	f = &flight{key: k, stamp: now, done: make(chan struct{})}
	fs.all[k] = f
	return f, true
}

func (fs *flights) finish(f *flight, under key, e *entry) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if f.finished {
		return
	}
	f.finished, f.under, f.entry = true, under, e
	close(f.done)
	if fs.all[f.key] == f {
		delete(fs.all, f.key)
	}
}

// wait waits until f has finished, which is bounded by the timeout of its call. After
// lookupTimeout, it calls longer and continues with the returned context.
func (f *flight) wait(ctx context.Context, longer func() (context.Context, error)) (err error) {
	defer trace.Wait(ctx, "the same request of another client").End()
	patient := time.NewTimer(lookupTimeout)
	defer patient.Stop()
	for {
		select {
		case <-f.done:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-patient.C:
			if ctx, err = longer(); err != nil {
				return err
			}
		}
	}
}
