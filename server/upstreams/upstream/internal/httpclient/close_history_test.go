package httpclient

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestCloseHistory(t *testing.T) {
	// closeAfter records that a new connection was closed after being idle for the given time.
	closeAfter := func(h *closeHistory, idle time.Duration, lost bool) {
		opened := time.Now()
		time.Sleep(idle)
		h.record(closedConn{opened: opened, idleSince: opened, lostFirstReuse: lost})
	}
	early := func(h *closeHistory, n int) {
		for range n {
			closeAfter(h, time.Millisecond, false)
		}
	}
	for name, c := range map[string]struct {
		events func(h *closeHistory)
		want   time.Duration
	}{
		"two early closes":   {func(h *closeHistory) { early(h, 2) }, time.Hour},
		"three early closes": {func(h *closeHistory) { early(h, 3) }, 0},
		"rare early closes":  {func(h *closeHistory) { early(h, 2); time.Sleep(3 * reusePause); early(h, 2) }, time.Hour},
		"after the pause":    {func(h *closeHistory) { early(h, 3); time.Sleep(reusePause) }, time.Hour},
		"a relapse":          {func(h *closeHistory) { early(h, 3); time.Sleep(reusePause); early(h, 1) }, 0},
		"a lost call":        {func(h *closeHistory) { closeAfter(h, time.Millisecond, true) }, 0},
		"a restart": {func(h *closeHistory) {
			opened := time.Now()
			for range 100 {
				time.Sleep(time.Millisecond)
				h.record(closedConn{opened: opened, idleSince: opened})
			}
		}, time.Hour},
		"an idle timeout":     {func(h *closeHistory) { closeAfter(h, 6*time.Second, false); closeAfter(h, 8*time.Second, false) }, 3 * time.Second},
		"an old idle timeout": {func(h *closeHistory) { closeAfter(h, 6*time.Second, false); time.Sleep(idleTimeoutMemory) }, time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			var h closeHistory
			c.events(&h)
			if got := h.idleLimit(time.Now(), time.Hour); got != c.want {
				t.Errorf("%s: idle limit %v, want %v", name, got, c.want)
			}
		})
	}
}
