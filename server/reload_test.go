package server

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

type oneAlarm struct{ atomic.Bool }

func (a *oneAlarm) Raise(string, string) { a.Store(true) }
func (a *oneAlarm) Clear(string)         { a.Store(false) }

func TestOnlyALastingMismatchRaisesTheAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var alarm oneAlarm
		var mismatch atomic.Pointer[string]
		go watchMismatch(t.Context(), &alarm, func(context.Context) string { return *mismatch.Load() })
		for i, step := range []struct {
			mismatch string
			minutes  time.Duration
			want     bool
		}{{"key", 9, false}, {"", 1, false}, {"key", 9, false}, {"key", 1, true}, {"", 1, false}} {
			mismatch.Store(&step.mismatch)
			time.Sleep(step.minutes * time.Minute)
			if synctest.Wait(); alarm.Load() != step.want {
				t.Errorf("step %d: the alarm is %v", i, alarm.Load())
			}
		}
	})
}
