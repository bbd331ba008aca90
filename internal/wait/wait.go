// Package wait provides the ways in which a loop waits: a sleep that a context ends, a wake-up that
// never blocks its sender, and a delay that doubles between retries.
//
// It starts no goroutine. To wake rarely on an idle node, take the period from package aligned.
package wait

import (
	"context"
	"time"
)

// Sleep returns nil after d, or the cause of ctx if ctx ends first. If d is not positive and ctx
// has already ended, it can return either.
func Sleep(ctx context.Context, d time.Duration) error { return SleepOr(ctx, d, nil) }

// SleepOr waits like [Sleep], but also returns nil when it receives from wake, or wake is closed.
func SleepOr(ctx context.Context, d time.Duration, wake <-chan struct{}) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-wake:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}

// For returns nil when it receives from c or c is closed, or the cause of ctx if ctx ends first.
func For[T any](ctx context.Context, c <-chan T) error {
	select {
	case <-c:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Wake sends on c unless the send would block. If c has a capacity of one, its receiver runs at
// least once after every Wake, and wake-ups that it has not yet received count as one.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// A Backoff yields the delays between retries: Min, then twice the previous delay, up to Max. It is
// not safe for concurrent use.
type Backoff struct {
	Min, Max time.Duration

	last time.Duration
}

// Next returns the next delay.
func (b *Backoff) Next() time.Duration {
	b.last = max(b.Min, min(2*b.last, b.Max))
	return b.last
}

// Sleep sleeps for the next delay. See [Sleep] for its result.
func (b *Backoff) Sleep(ctx context.Context) error { return Sleep(ctx, b.Next()) }

// Reset makes Min the next delay.
func (b *Backoff) Reset() { b.last = 0 }
