package auth

import (
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// HolderOf returns the caller who presents an API token, without its expiry.
func HolderOf(t *record.Token) exchange.Caller {
	return exchange.Caller{
		Principal: t.Principal,
		ClientID:  t.ClientID,
		Method:    MethodToken,
		Scopes:    t.Scopes,
		Admin:     t.Admin,
		Roles:     t.Roles,
		Sessions:  t.Sessions,
		Creators:  t.Creators,
		Delegated: t.IsDelegated(),
		Holding:   t.Held(),
		Limited:   t.Limited,
		Token:     t.Name,

		ReceivesGrants: fsm.ReceivesGrants(t),
	}
}

// bindHolder completes the holding of c from the record u of its user.
func bindHolder(u *record.User, c *exchange.Caller) {
	c.Holding.Since = max(c.Holding.Since, u.HeldSince())
	if !Reserved(c.Principal.Issuer) {
		c.Holding.Holder.Term = u.Term
	}
}

// awaitHolders lets a delegated token use its user's processes until every node can separate them.
func awaitHolders(view *fsm.View, g *grant) {
	if g.caller.Holding.Holder.Delegate == 0 || view.Meta().ClusterVersion >= fsm.HoldersSince {
		return
	}
	g.caller.Holding.SharesUntil = record.SharesEverything
	g.refresh = time.Now().Add(rebindInterval)
	g.caller.Rebind = g.refresh
}
