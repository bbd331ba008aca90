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
		if got := Next(time.Second); got != 1001*time.Millisecond {
			t.Errorf("Next returns %v, want 1.001s", got)
		}
	})
}
