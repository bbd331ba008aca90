package operation

import (
	"context"
	"sync"
)

// Slots limits how many operations of one type run at once. The zero value is ready to use, and every
// call must pass the same limit.
type Slots struct {
	once  sync.Once
	taken chan struct{}
}

// TryTake takes a slot, and reports false if none is free.
func (s *Slots) TryTake(limit int) bool {
	select {
	case s.sized(limit) <- struct{}{}:
		return true
	default:
		return false
	}
}

// Take waits for a slot, and reports false if ctx ends first.
func (s *Slots) Take(ctx context.Context, limit int) bool {
	select {
	case s.sized(limit) <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// Release frees a slot that was taken.
func (s *Slots) Release() { <-s.taken }

func (s *Slots) sized(limit int) chan struct{} {
	s.once.Do(func() { s.taken = make(chan struct{}, limit) })
	return s.taken
}
