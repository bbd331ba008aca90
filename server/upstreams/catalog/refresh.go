package catalog

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
)

// A listingResult reports the end of one listing to the callers of Refresh.
type listingResult struct {
	done    chan struct{}
	failure string // set before done is closed
}

func newListingResult() *listingResult { return &listingResult{done: make(chan struct{})} }

func (r *listingResult) finish(err error) {
	if err != nil {
		r.failure = printable(reason(err), record.MaxSliceError)
	}
	close(r.done)
}

// Refresh lists an upstream again and waits for a listing that begins after the call. It skips any
// backoff, but not the minimum interval between listings. failure is the reason if the listing
// failed. err is not nil if this node is not watching the upstream, or if ctx ends first.
func (w *Watchers) Refresh(ctx context.Context, alias string) (failure string, err error) {
	w.mu.Lock()
	one := w.running[alias]
	w.mu.Unlock()
	if one != nil {
		result := one.next.Load()
		wait.Wake(one.refresh)
		select {
		case <-result.done:
			return result.failure, nil
		case <-ctx.Done():
			return "", ctx.Err()
		case <-one.ended:
		}
	}
	return "", fault.New(fault.Unavailable, "cannot refresh upstream %s: the upstream or the cluster's leader has just changed", alias).
		WithHint("try again in a few seconds")
}
