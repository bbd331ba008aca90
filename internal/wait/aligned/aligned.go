// Package aligned schedules periodic work at multiples of its period on the wall clock. A node has dozens
// of periodic checks. If they are due at the same instant, an idle process wakes once for all of them.
//
// Use [NewTicker] instead of time.NewTicker, or sleep for [Next]. Choose a period that divides a second or
// is a multiple of a second.
package aligned

import (
	"sync"
	"time"
)

// Next returns the time until the next multiple of period, which is never more than period. If that multiple
// is less than 1% of a period away, Next returns period, so that a timer that fires slightly early does not
// fire twice.
func Next(period time.Duration) time.Duration {
	wait := period - time.Duration(time.Now().UnixNano())%period
	if wait < period/100 {
		return period
	}
	return wait
}

// A Ticker is like a time.Ticker, but ticks at the multiples of its period. The first tick can therefore
// arrive early.
type Ticker struct {
	C <-chan time.Time

	mu    sync.Mutex
	timer *time.Timer // nil after Stop
}

// NewTicker starts a Ticker, which the caller must stop. period must be positive.
func NewTicker(period time.Duration) *Ticker {
	c := make(chan time.Time, 1)
	t := &Ticker{C: c}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(Next(period), func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.timer == nil {
			return
		}
		t.timer.Reset(Next(period))
		select {
		case c <- time.Now():
		default: // the receiver is slow
		}
	})
	return t
}

// Stop stops t. One tick can remain in C.
func (t *Ticker) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timer != nil {
		t.timer.Stop()
		t.timer = nil
	}
}
