package dispatch

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/ratelimit"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// ErrMustWait is the error of Send for a request that was not sent, because it has to wait for a rate limit.
// Call AwaitQuota, authorize the call and send it again.
var ErrMustWait = fault.New(fault.Quota, "the request has to wait for a rate limit: %w", mcp.ErrRateLimited)

const notExecuted = "the request was not executed"

// The errors of a wait that ends early. They replace the context's cause, which can state that the call may
// have run.
var (
	errWaitDrained = fault.New(fault.Unavailable, notExecuted+": it waited for a rate limit on a node that is stopping").
			WithHint("retry the request on another node").After(time.Second).WithDetail(callcause.Detail, callcause.NodeLost)
	errWaitCanceled = fault.New(fault.Unavailable, notExecuted+": it was canceled while it waited for a rate limit").
			WithHint("try again").After(time.Second).WithDetail(callcause.Detail, callcause.Canceled)
)

// AwaitQuota waits until the rate limits have counted t. It fails if they reject t, if the call is canceled, or
// when draining ends. After a success, call Send or Refund.
func (d *Dispatcher) AwaitQuota(ctx, draining context.Context, t *Target, await upstream.Await) error {
	t.call.decoded.Release()
	stopped, stop := context.WithCancel(draining)
	defer stop()
	var notOpened error
	taken, err := d.limits.Wait(ctx, new(t.limitCall()), func() (call context.Context, _ error) {
		if call, _, notOpened = await(); notOpened != nil {
			return nil, notOpened
		}
		t.call.queued = true
		call, cancel := context.WithCancel(call)
		context.AfterFunc(stopped, cancel)
		return call, nil
	})
	rejected := ratelimit.RefusedOf(err) != nil
	switch err = d.charge(t, taken, err); {
	case err == nil:
		return nil
	case rejected && t.call.queued:
		err = fault.As(err).WithHint(notExecuted)
	case rejected, notOpened != nil:
	case draining.Err() != nil:
		err = errWaitDrained
	default:
		err = errWaitCanceled
	}
	return t.Reject(err)
}
