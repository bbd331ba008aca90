package dispatch

import (
	"context"
	"net/http"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A deliverer returns a receipt for each request. It is implemented by *upstream.Upstreams.
type deliverer interface {
	Deliver(ctx context.Context, alias string, c upstream.Caller, m *mcp.Message, await upstream.Await) (*mcp.Message, receipt.Receipt, error)
	Holds(alias string, in receipt.Instance) bool
	Abandon(ctx context.Context, in *receipt.Instance)
}

var _ deliverer = (*upstream.Upstreams)(nil)

func delivererOf(c *Config) deliverer {
	if d, ok := c.Upstreams.(deliverer); ok {
		return d
	}
	return withoutReceipts{c}
}

// withoutReceipts adapts another implementation of Upstreams. Each of its requests may have run.
type withoutReceipts struct{ *Config }

func (w withoutReceipts) Deliver(ctx context.Context, alias string, c upstream.Caller, m *mcp.Message, await upstream.Await) (*mcp.Message, receipt.Receipt, error) {
	answer, err := w.Upstreams.Call(ctx, alias, c, m, await)
	return answer, receipt.Receipt{}, err
}

func (w withoutReceipts) Holds(alias string, _ receipt.Instance) bool {
	return w.HoldsReplica != nil && w.HoldsReplica(alias)
}

func (withoutReceipts) Abandon(context.Context, *receipt.Instance) {}

// correctOutcome makes the audited result of a failed request agree with its receipt, regardless of the kind
// of its error.
func (r *round) correctOutcome() {
	switch o := &r.target.of.Outcome; {
	case r.target.Started() && o.Result == exchange.Refused:
		o.Result = exchange.Lost
	case !r.target.Started() && o.Result == exchange.Lost:
		o.Result = exchange.Refused
	case o.Result == exchange.Lost && r.from == unsent && !r.by.AtMostOnce && objectsToRequest(o.UpstreamStatus):
		o.Result = exchange.Failed // which does not state that the call did not run
	}
}

// objectsToRequest reports whether an HTTP status is about the request, as opposed to a timeout, a lost
// session or a token that can have ended during the call.
func objectsToRequest(status int) bool {
	switch status {
	case http.StatusUnauthorized, http.StatusNotFound, http.StatusRequestTimeout, http.StatusGone:
		return false
	}
	return status/100 == 4
}
