package dispatch

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// Scope returns which callers can get the same responses from an upstream as by. If by has to log in
// first, exchange.LoginOf recognizes the error.
func (d *Dispatcher) Scope(server string, by upstream.Caller) (upstream.Scope, error) {
	return d.upstreams.Scope(server, by)
}

// AwaitLogin waits until user has an account at t's upstream whose login is not rejected.
func (d *Dispatcher) AwaitLogin(ctx context.Context, t *Target, user record.Principal, rejected uint64) error {
	return d.upstreams.AwaitLogin(ctx, t.server, user, rejected)
}

// Disconnected reports whether a user has no account at an upstream that requires one.
func (d *Dispatcher) Disconnected(server string, user record.Principal) bool {
	return d.upstreams.Disconnected(server, user)
}
