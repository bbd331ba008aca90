package roles

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// This file checks the access of a user whose only credentials are API tokens.

// unendedTokens returns the API tokens of a user that have neither expired nor ended with a revocation.
func unendedTokens(n *lookup.Resolver, view *fsm.View, id record.Principal) ([]record.Token, error) {
	user, err := view.UserOrNew(0, id)
	if err != nil {
		return nil, err
	}
	tokens, err := view.TokensOf(0, id)
	hasEnded := func(t record.Token) bool {
		return n.Call.HasPassed(adminapi.TimeAt(t.Expires)) || auth.IsRevoked(view, &user, &t)
	}
	return slices.DeleteFunc(tokens, hasEnded), err
}

// isTokenless reports whether c is the result of simulateTokens for a user who cannot authenticate.
func isTokenless(c *exchange.Caller) bool {
	return c.Principal.Issuer == record.TokenIssuer && c.Method == auth.MethodToken && c.Token == "" && !c.Admin
}

// simulateTokens returns a caller who is allowed what any working token of a user is allowed.
func simulateTokens(n *lookup.Resolver, id record.Principal) (caller exchange.Caller, err error) {
	caller = exchange.Caller{Principal: id, Method: auth.MethodToken}
	if slices.Contains(n.Names.Standing, id) {
		caller.Admin = true
		return caller, nil
	}
	var holders []exchange.Caller
	err = n.Read(func(view *fsm.View) error {
		tokens, err := unendedTokens(n, view, id)
		if err != nil {
			return err
		}
		for _, t := range tokens {
			holder := auth.HolderOf(&t)
			if err := n.Names.Binder.BindStored(view, &holder); err != nil {
				return err
			}
			holders = append(holders, holder)
		}
		return nil
	})
	if err != nil || len(holders) == 0 {
		return caller, err
	}

	// If all tokens are blocked, the first one explains why.
	caller = holders[0]
	working := slices.DeleteFunc(holders, func(c exchange.Caller) bool { return n.Call.Access.IsBlocked(&c) })
	if len(working) == 0 {
		return caller, nil
	}
	caller = working[0]
	for _, other := range working[1:] {
		caller.Roles = slices.Concat(record.TokenRoles(caller.Roles, caller.Admin), record.TokenRoles(other.Roles, other.Admin))
		caller.ReceivesGrants = caller.ReceivesGrants || other.ReceivesGrants
	}
	return caller.Identified(), nil
}
