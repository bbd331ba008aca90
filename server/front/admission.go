package front

import (
	"context"
	"net/http"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// An admission is what the head of a request or the beginning of a connection says, and who sent it.
type admission struct {
	place   place
	path    string // of the endpoint, as Streamable HTTP has it
	request exchange.Request
	known   bool   // request has its caller
	token   string // that the caller showed
	epoch   uint64 // of the front, before the caller was known
}

// identify finds out whose token it is, on every transport. One who is known and kept out is noted all the same.
func (f *Front) identify(ctx context.Context, a *admission, token string) (err error) {
	a.token = token
	a.request.Caller, err = f.c.Authenticator.Authenticate(ctx, "", token, a.path)
	a.known = err == nil
	return err
}

// standing is the caller of a by now, or why it is admitted no more. Source is the request that it came with, if any.
func (f *Front) standing(ctx context.Context, a *admission, source *http.Request) (exchange.Caller, error) {
	if source != nil {
		if err := f.c.Firewall(source, a.request.Remote); err != nil {
			return exchange.Caller{}, err
		}
	}
	caller, err := f.c.Authenticator.Authenticate(ctx, "", a.token, a.path)
	if err == nil && caller.Principal != a.request.Caller.Principal {
		err = fault.New(fault.Unauthenticated, "the token is somebody else's by now")
	}
	return caller, err
}

// A ticket is the place on the node that a request, a subscription, a stream or a connection has taken.
type ticket struct {
	principal record.Principal
	cancel    context.CancelCauseFunc // of the handler's context
	held      *holding                // of its principal; nil until it has a place among the requests
	lasting   bool                    // it has had one among the streams: it lasts until somebody ends it
	streaming bool                    // it still has
}

// enterSubscription takes the place of a subscriptions/listen of so many bytes. It may last for hours: its place
// among the streams is what bounds it.
func (f *Front) enterSubscription(t *ticket, bytes int) error {
	if bytes > maxSubscription {
		return fault.New(fault.TooLarge, "a %s has at most %d bytes", mcp.SubscriptionsListen, maxSubscription).
			WithHint("subscribe to the rest in another one")
	}
	return f.streams.enter(t)
}

// A lane keeps what was found in a head as long as the next request of its connection has
// the same one, which is what clients send.
type lane interface{ Memo() *any }

// admittedBefore takes the admission of an earlier request with the same head, and reports
// whether there is one. It holds until credentials change, or end.
func (v *visit) admittedBefore() bool {
	lane, ok := v.w.(lane)
	if !ok {
		return false
	}
	before, ok := (*lane.Memo()).(*admission)
	if !ok || before.epoch != v.f.epoch.Load() || before.expired(v.began) || !v.f.c.Again(&before.request.Caller) {
		return false
	}
	v.admission = *before
	return true
}

// expired reports whether the caller's credentials have ended by themselves.
func (a *admission) expired(now time.Time) bool {
	expires := a.request.Caller.Expires
	return !expires.IsZero() && !now.Before(expires)
}
