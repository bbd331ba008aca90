package frontend

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// An admission holds the endpoint, headers and caller of a request or a new connection.
type admission struct {
	resource resourceKind
	path     string // the endpoint's Streamable HTTP path
	request  exchange.Request
	known    bool      // request.Caller is authenticated
	token    string    // the caller's token
	front    *Frontend // set with token
	epoch    uint64    // Frontend.epoch before authentication
}

// identify authenticates token for any transport. It records the caller even if the caller is
// blocked.
func (f *Frontend) identify(ctx context.Context, a *admission, token string) (err error) {
	a.token, a.front, a.request.Admission = token, f, a
	a.request.Caller, err = f.auth.Authenticate(ctx, "", token, a.path)
	a.known = err == nil
	return err
}

// Authenticate implements exchange.Admission.
func (a *admission) Authenticate(ctx context.Context) (exchange.Caller, error) {
	return a.front.recheckCaller(ctx, a, nil)
}

// recheckCaller authenticates a again and returns the current caller, or the reason why it is no
// longer admitted. source is the original HTTP request, if any.
func (f *Frontend) recheckCaller(ctx context.Context, a *admission, source *http.Request) (exchange.Caller, error) {
	if source != nil {
		if err := f.checkFirewall(source, a.request.Remote); err != nil {
			return exchange.Caller{}, err
		}
	}
	caller, err := f.auth.Authenticate(ctx, "", a.token, a.path)
	if err == nil && caller.Principal != a.request.Caller.Principal {
		err = fault.New(fault.Unauthenticated, "the token now belongs to a different user")
	}
	return caller, err
}

func (f *Frontend) checkFirewall(r *http.Request, client string) error {
	err := f.guard.Firewall(r, client)
	if fault.Of(err) == fault.Forbidden {
		return callcause.With(callcause.Firewall, err)
	}
	return err
}

// A ticket tracks the slots that a request, subscription, stream or connection holds on the node.
type ticket struct {
	principal record.Principal
	cancel    context.CancelCauseFunc // cancels the handler's context
	conn      *capacity.Conn          // the network connection, which is in use meanwhile; can be nil
	usage     *capacity.Usage         // set by requests.add
	stream    *capacity.Hold          // nil unless it holds a stream slot
	longLived bool                    // has taken a stream slot, and so is long-lived
}

func (t *ticket) holder() capacity.Holder { return capacity.Holder{User: capacity.User(t.principal)} }

// useConnection protects the connection of an authenticated request from being reclaimed.
func (v *requestState) useConnection() error {
	nc, _ := v.r.Context().Value(connectionKey{}).(net.Conn)
	v.conn = capacity.ConnOf(nc)
	return v.conn.Begin()
}

// enterSubscription takes a stream slot for a subscription with the given method and size. A
// subscription can last for hours, so it counts against the stream limit.
func (f *Frontend) enterSubscription(t *ticket, method string, bytes int) error {
	if bytes > maxSubscription {
		return fault.New(fault.TooLarge, "a %s request must have at most %d bytes", method, maxSubscription).
			WithHint("subscribe to the rest in a separate request")
	}
	return f.streams.enter(t)
}

// A fastPathWriter is a ResponseWriter of the HTTP/1.1 fast path. It retains a value while
// consecutive requests on a connection have identical headers apart from Content-Length,
// which is the common case.
type fastPathWriter interface{ Memo() *any }

// reuseAdmission reuses the admission of an earlier request with identical headers, and reports
// whether it did. An admission is valid until credentials change or expire.
func (v *requestState) reuseAdmission() bool {
	lane, ok := v.w.(fastPathWriter)
	if !ok {
		return false
	}
	before, ok := (*lane.Memo()).(*admission)
	if !ok || before.epoch != v.f.epoch.Load() || before.expired(v.startedAt) || !v.f.auth.Again(&before.request.Caller) {
		return false
	}
	v.admission = *before
	return true
}

// expired reports whether the caller's credentials have expired.
func (a *admission) expired(now time.Time) bool {
	expires := a.request.Caller.Expires
	return !expires.IsZero() && !now.Before(expires)
}
