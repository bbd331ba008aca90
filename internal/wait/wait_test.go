package wait

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleepEndsWithTheFirstEvent(t *testing.T) {
	cause := errors.New("stopping")
	for name, test := range map[string]struct {
		cancel, wake, want time.Duration
		err                error
	}{
		"timer":   {cancel: time.Hour, wake: time.Hour, want: time.Minute},
		"context": {cancel: time.Second, wake: time.Hour, want: time.Second, err: cause},
		"wake-up": {cancel: time.Hour, wake: time.Second, want: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancelCause(t.Context())
				wake, began := make(chan struct{}, 1), time.Now()
				defer time.AfterFunc(test.cancel, func() { cancel(cause) }).Stop()
				defer time.AfterFunc(test.wake, func() { Wake(wake) }).Stop()
				if err := SleepOr(ctx, time.Minute, wake); !errors.Is(err, test.err) || time.Since(began) != test.want {
					t.Errorf("returned %v after %v, want %v after %v", err, time.Since(began), test.err, test.want)
				}
			})
		})
	}
}

func TestWakeNeverBlocks(t *testing.T) {
	c := make(chan struct{}, 1)
	Wake(c)
	Wake(c)
	Wake(nil)
	if len(c) != 1 {
		t.Errorf("%d wake-ups are pending, want 1", len(c))
	}
}

func TestForEndsWithAWakeUpOrTheContext(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	c, cause := make(chan struct{}, 1), errors.New("stopping")
	Wake(c)
	if err := For(ctx, c); err != nil {
		t.Errorf("after a wake-up, the result is %v", err)
	}
	cancel(cause)
	if err := For(ctx, c); !errors.Is(err, cause) {
		t.Errorf("after a cancellation, the result is %v", err)
	}
}

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	b := Backoff{Min: 3, Max: 20}
	for range 2 {
		got := []time.Duration{b.Next(), b.Next(), b.Next(), b.Next(), b.Next()}
		if want := []time.Duration{3, 6, 12, 20, 20}; !slices.Equal(got, want) {
			t.Errorf("delays are %d, want %d", got, want)
		}
		b.Reset()
	}
}
