package upstream

import (
	"context"
	"sync"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A singleFlight runs one operation on behalf of concurrent callers. The operation uses the
// goroutine and context of the first caller. If it panics, or fails because that context ended, the
// next caller runs it again.
type singleFlight[T any] struct {
	mu      sync.Mutex
	running *flightAttempt[T]
}

type flightAttempt[T any] struct {
	done      chan struct{} // closed when the other fields are set
	value     T
	err       error
	abandoned bool
}

func (f *singleFlight[T]) do(ctx context.Context, work func() (T, error)) (T, error) {
	for {
		f.mu.Lock()
		a := f.running
		if a == nil {
			a = &flightAttempt[T]{done: make(chan struct{})}
			f.running = a
			f.mu.Unlock()
			return f.run(ctx, a, work)
		}
		f.mu.Unlock()
		select {
		case <-a.done:
		case <-ctx.Done():
			var none T
			return none, context.Cause(ctx)
		}
		if !a.abandoned {
			return a.value, a.err
		}
	}
}

// doDetached is like do, but the work continues after all callers stop waiting. run starts it in a
// new goroutine, or returns false if no more work may start.
func (f *singleFlight[T]) doDetached(ctx context.Context, run func(func()) bool, work func() (T, error)) (T, error) {
	f.mu.Lock()
	a, started := f.running, f.running != nil
	if !started {
		a = &flightAttempt[T]{done: make(chan struct{}), err: errUnfinished}
		f.running = a
	}
	f.mu.Unlock()
	if !started && !run(func() { defer f.end(a); a.value, a.err = work() }) {
		f.end(a)
	}
	select {
	case <-a.done:
		return a.value, a.err
	case <-ctx.Done():
		var none T
		return none, context.Cause(ctx)
	}
}

// errUnfinished is the result of work that did not run to completion.
var errUnfinished = fault.New(fault.Unavailable, "this node is stopping, or encountered an internal error")

func (f *singleFlight[T]) run(ctx context.Context, a *flightAttempt[T], work func() (T, error)) (T, error) {
	defer f.end(a)
	a.abandoned = true // in case work panics
	a.value, a.err = work()
	a.abandoned = a.err != nil && ctx.Err() != nil
	return a.value, a.err
}

func (f *singleFlight[T]) end(a *flightAttempt[T]) {
	f.mu.Lock()
	f.running = nil
	f.mu.Unlock()
	close(a.done)
}
