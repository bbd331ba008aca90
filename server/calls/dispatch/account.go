package dispatch

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// Accounts knows the accounts that users have connected. It is implemented by *upstream.Upstreams.
type Accounts interface {
	Scope(alias string, c upstream.Caller) (upstream.Scope, error)
	AwaitLogin(ctx context.Context, alias string, user record.Principal, rejected uint64) error
}

// Scope returns which callers can get the same responses from an upstream as by. If by has to log in
// first, exchange.LoginOf recognizes the error.
func (d *Dispatcher) Scope(server string, by upstream.Caller) (upstream.Scope, error) {
	if d.accounts == nil {
		return upstream.Scope{}, nil
	}
	return d.accounts.Scope(server, by)
}

// AwaitLogin waits until user has an account at t's upstream whose login is not rejected.
func (d *Dispatcher) AwaitLogin(ctx context.Context, t *Target, user record.Principal, rejected uint64) error {
	if d.accounts == nil {
		return nil
	}
	return d.accounts.AwaitLogin(ctx, t.server, user, rejected)
}
