package cache

import (
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/trace"
)

// A flight is one request that looks beyond memory for all who want the same meanwhile.
type flight struct {
	key    key
	stamp  stamp
	landed bool
	done   chan struct{}

	// What it has brought, once done is closed.
	entry *entry // nil: nothing that may be shared; each asks for itself
	under key
}

// flights are those under way: no more than there are requests in the node.
type flights struct {
	mu  sync.Mutex
	all map[key]*flight
}

// join gives the flight for a key; who is first makes it, and must land it. Nobody joins one that
// began before an event.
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

func (fs *flights) land(f *flight, under key, e *entry) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if f.landed {
		return
	}
	f.landed, f.under, f.entry = true, under, e
	close(f.done)
	if fs.all[f.key] == f {
		delete(fs.all, f.key)
	}
}

// wait waits until f has landed, which the time limit of its call bounds.
func (f *flight) wait(ctx context.Context, longer func() (context.Context, error)) (err error) {
	defer trace.Wait(ctx, "the same request of another client").End()
	patient := time.NewTimer(patience)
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
