package auth

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// HolderOf returns the caller who presents an API token, without its expiry.
func HolderOf(t *record.Token) exchange.Caller {
	return exchange.Caller{
		Principal: t.Principal, ClientID: t.ClientID, Method: MethodToken, Scopes: t.Scopes, Admin: t.Admin, Roles: t.Roles,
		Sessions: t.Sessions, Creators: t.Creators, Delegated: isDelegated(t), Limited: t.Limited, Token: t.Name,
	}
}

// isDelegated reports whether someone other than the user that t acts as had a part in creating it.
// A token that acts under its own name is that user, and so is an Owned token.
func isDelegated(t *record.Token) bool {
	if t.Owned || t.Principal == (record.Principal{Issuer: TokenIssuer, Subject: t.Name}) {
		return false
	}
	return len(t.Creators) == 0 || slices.ContainsFunc(t.Creators, func(p record.Principal) bool { return p != t.Principal })
}
