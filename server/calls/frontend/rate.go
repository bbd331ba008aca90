package frontend

import (
	"sync/atomic"
	"time"
)

// rateWindow is the window of RecentMessages, in whole seconds.
const rateWindow = 10

// A rate counts events for each recent second. It is lock-free and safe for concurrent use.
type rate struct {
	seconds [2 * rateWindow]atomic.Uint64 // Unix second in the upper 32 bits, count in the lower
}

// mark counts n events at the given time.
func (r *rate) mark(now time.Time, n int) {
	second := uint64(uint32(now.Unix()))
	slot := &r.seconds[second%uint64(len(r.seconds))]
	for {
		have := slot.Load()
		want := second<<32 | uint64(n)
		if have>>32 == second {
			want = have + uint64(n)
		}
		if slot.CompareAndSwap(have, want) {
			return
		}
	}
}

// recent returns the count for the last rateWindow whole seconds before now.
func (r *rate) recent(now time.Time) (n uint64) {
	second := uint64(uint32(now.Unix()))
	for past := uint64(1); past <= rateWindow; past++ {
		if have := r.seconds[(second-past)%uint64(len(r.seconds))].Load(); have>>32 == second-past {
			n += have & (1<<32 - 1)
		}
	}
	return n
}
