// Package reload keeps a node's copies of replicated rules in sync with its replica. [Follow] reloads
// one copy. A [Table] lists all rules that decide calls, so that none of its readers can omit a set.
package reload

import (
	"context"
	"time"
)

// Retry is the delay after a failed load.
const Retry = time.Second

// Follow calls load at once, after each value on wake, and Retry after a failure. It returns nil when
// ctx is done. wake needs a capacity of 1, so that a change during a load causes another load.
func Follow(ctx context.Context, wake <-chan struct{}, load func(context.Context) error) error {
	for {
		var retry <-chan time.Time
		if load(ctx) != nil {
			retry = time.After(Retry)
		}
		select {
		case <-wake:
		case <-retry:
		case <-ctx.Done():
			return nil
		}
	}
}
