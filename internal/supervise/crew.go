package supervise

import (
	"context"
	"sync"
)

// A Crew is like a [sync.WaitGroup] that propagates panics. Wait rethrows the first panic in the
// waiting goroutine, which should be a supervised part, a handler or a leader task that contains
// it. The zero Crew is ready to use; call Wait after the last call to Go. Use [NewCrew] for
// goroutines that run until they are stopped.
type Crew struct {
	wg     sync.WaitGroup
	cancel context.CancelFunc // nil for a zero Crew
	once   sync.Once
	first  *Panic
}

// NewCrew returns a Crew and a context for its goroutines. The context is canceled when ctx is
// done, a goroutine panics, or Stop is called.
func NewCrew(ctx context.Context) (*Crew, context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	return &Crew{cancel: cancel}, ctx
}

// Go runs f in a new goroutine.
func (c *Crew) Go(f func()) {
	c.wg.Go(func() {
		err := Contain(func() error { f(); return nil })
		if err == nil {
			return
		}
		c.once.Do(func() { c.first = Caught(err) })
		if c.cancel != nil {
			c.cancel()
		}
	})
}

// Wait waits for all goroutines and then rethrows the first panic, if any.
func (c *Crew) Wait() {
	c.wg.Wait()
	if c.first != nil {
		panic(c.first)
	}
}

// Stop cancels the context returned by NewCrew and calls Wait.
func (c *Crew) Stop() {
	c.cancel()
	c.Wait()
}

// Map calls f for all items concurrently, and returns the results in the order of items. Like
// [Crew.Wait], it waits for every call, and then rethrows the first panic.
func Map[T, R any](items []T, f func(T) R) []R {
	results := make([]R, len(items))
	var crew Crew
	for i, item := range items {
		crew.Go(func() { results[i] = f(item) })
	}
	crew.Wait()
	return results
}
