package aligned

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTickersThatStartApartTickTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		time.Sleep(130 * time.Millisecond)
		slow := NewTicker(time.Second)
		defer slow.Stop()
		time.Sleep(450 * time.Millisecond)
		fast := NewTicker(500 * time.Millisecond)
		for _, want := range []time.Duration{time.Second, 1500 * time.Millisecond} {
			if got := (<-fast.C).Sub(start); got != want {
				t.Errorf("the fast ticker ticks after %v, want %v", got, want)
			}
		}
		if got := (<-slow.C).Sub(start); got != time.Second {
			t.Errorf("the slow ticker ticks after %v, want 1s", got)
		}
		fast.Stop()
		time.Sleep(time.Minute)
		if len(fast.C) > 0 {
			t.Error("a stopped ticker ticks")
		}
	})
}

func TestNextSkipsAMultipleThatIsAlmostDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(999 * time.Millisecond)
		if got := Next(time.Second); got != time.Second {
			t.Errorf("Next returns %v, want 1s", got)
		}
	})
}

// Callers promise to notice a change within their period, whenever they started.
func TestNextIsNeverLongerThanThePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for i := range 1000 {
			if got := Next(time.Second); got <= 0 || got > time.Second {
				t.Fatalf("%d ms after a multiple, Next returns %v, want at most 1s", i, got)
			}
			time.Sleep(time.Millisecond)
		}
	})
}
