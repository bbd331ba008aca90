package router

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/configgate"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
)

// reauthorize returns nil if the sender of q could make the call to now: its token, its address and its
// roles are accepted, and its request still leads to the same item. It is safe for concurrent use.
func (r *Router) reauthorize(ctx context.Context, q *exchange.Request, to *dispatch.Target, started bool) error {
	return r.underOneConfiguration(ctx, func() error {
		q, err := r.readmitted(ctx, q, started)
		if err == nil && to.Message() != nil {
			err = r.resolveAgain(ctx, q, to)
		}
		if err != nil {
			return err
		}
		return r.dispatcher.Recheck(q, to)
	})
}

// readmitted repeats the admission of q, and returns q with the current permissions of its token. The
// expiry of the token does not end a call that has started, but a revocation does.
func (r *Router) readmitted(ctx context.Context, q *exchange.Request, started bool) (*exchange.Request, error) {
	if q.Admission != nil {
		now, err := q.Admission.Authenticate(ctx)
		expired := !q.Caller.Expires.IsZero() && !time.Now().Before(q.Caller.Expires)
		if started && expired && fault.Of(err) == fault.Unauthenticated {
			if now, err = q.Caller, nil; now.Cutoffs != nil {
				now, err = now.Cutoffs.Check(ctx, now)
			}
		}
		switch {
		case err != nil:
			return nil, err
		case now.Delegated && !q.Caller.Delegated: // the call holds the user's account, approvals and assertion
			return nil, errUserRejected
		case now.Key() != q.Caller.Key():
			changed := *q
			q, changed.Caller = &changed, now
		}
	}
	return q, r.host.Readmit(q)
}

var errUserRejected = fault.New(fault.Forbidden, "the identity provider has rejected the user of this call").WithHint("sign in again, and repeat the call")

var errTargetChanged = fault.New(fault.Conflict, "the name in this request now refers to another item or definition").WithHint("list the items again, and repeat the request")

// resolveAgain resolves and authorizes the client's message like a new message.
func (r *Router) resolveAgain(ctx context.Context, q *exchange.Request, to *dispatch.Target) error {
	e, err := r.endpoint(ctx, q)
	if err != nil {
		return err
	}
	m := to.Message()
	now, err := e.target(&exchange.Message{Message: m.Message, Request: q, SessionCapabilities: m.SessionCapabilities, Abridged: m.Abridged})
	if err == nil && !now.Same(to) {
		return errTargetChanged
	}
	return err
}

// underOneConfiguration returns the result of a check during which the configuration was not switched.
func (r *Router) underOneConfiguration(ctx context.Context, check func() error) error {
	for range configgate.MaxAttempts {
		ticket, err := r.gate.Enter(ctx)
		if err != nil {
			return err
		}
		if err := check(); ticket.Check() == nil {
			return err
		}
	}
	return configgate.ErrSwitched
}
