package credential

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
)

// One transaction can give an upstream a new destination and a new key under the same name. The caches of upstreams
// and of credentials learn of it separately, so the first use of a value reads both from the replica.

// Confirm returns the header that u is to send instead of h, which Get has returned for the named credential.
// It fails if the value is meant for the server that has replaced that of u.
func (c *Credentials) Confirm(ctx context.Context, u *record.Upstream, name string, h Header) (Header, error) {
	rec, err := c.currentFor(ctx, u, name)
	if err != nil {
		return Header{}, unusable(name, err)
	}
	if rec.Kind == record.CredentialOAuth { // the access token can be newer than this replica
		return h, nil
	}
	current, err := c.open(&rec)
	if err != nil {
		return Header{}, unusable(name, err)
	}
	return current.header, nil
}

// currentFor is like current, but fails if the credential was replaced since u, and the upstream has moved.
func (c *Credentials) currentFor(ctx context.Context, u *record.Upstream, name string) (record.Credential, error) {
	rec, err := c.current(ctx, name)
	if err != nil || rec.Revision <= u.Revision {
		return rec, err
	}
	view, _, err := c.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any}) // at least as new as rec
	if err != nil {
		return record.Credential{}, err
	}
	defer view.Close()
	return rec, checkUnmoved(view, u)
}

// checkUnmoved fails if u has an origin that the stored upstream no longer has.
func checkUnmoved(view *fsm.View, u *record.Upstream) error {
	stored, err := view.Upstream(0, u.Alias)
	if fault.Of(err) == fault.NotFound {
		return nil
	}
	if err != nil {
		return err
	}
	if (&record.Login{Origins: stored.Origins()}).Unpinned(u) != "" {
		return fault.New(fault.Unavailable, "upstream %q has moved to another server", u.Alias).WithHint("try again")
	}
	return nil
}
