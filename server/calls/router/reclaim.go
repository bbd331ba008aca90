package router

import (
	"context"

	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
)

// admit counts a new call against the shares of its upstream. It precedes every wait for that upstream.
func admit(ctx context.Context, to *dispatch.Target) error {
	if err := capacity.UsageOf(ctx).Admit(ctx, to.Server()); err != nil {
		return to.Reject(err)
	}
	return nil
}

// A reclaimableCall is a sessionCall as a capacity.Call. No other call needs to be reclaimed: a modern request
// ends with its client, and a task is never reclaimed.
type reclaimableCall sessionCall

func (w *reclaimableCall) Abandoned() bool { return !w.call.HasReader() && !w.to.MustFinish() }

func (w *reclaimableCall) Cancel(err error) { w.call.Abort(err) }
