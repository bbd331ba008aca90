package auth

import (
	"context"
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// Replica reads and changes the replicated state.
//
// Deprecated: Use [raftnode.Replica].
type Replica = raftnode.Replica

// ValidScope reports whether s is a scope-token of RFC 6749.
//
// Deprecated: Use [record.IsScope].
func ValidScope(s string) bool { return record.IsScope(s) }

// BindUser sets the addresses by which rules match c, from the claims of c and the record u of its user.
//
// Deprecated: Use [Binder.BindUser], which also applies the SCIM directory and a token's creators.
func BindUser(view *fsm.View, u *record.User, c *exchange.Caller) error {
	if err := bindAddresses(view, u, c); err != nil {
		return err
	}
	*c = c.Identified()
	return nil
}

// AdminGate accepts only tokens with full administrative access.
//
// Deprecated: Use [Auth.AuthenticateAdmin], and authorize the caller by role.
type AdminGate struct{ auth *Auth }

// Admin returns the AdminGate of a.
//
// Deprecated: Use [Auth.AuthenticateAdmin], and authorize the caller by role.
func (a *Auth) Admin() AdminGate { return AdminGate{a} }

// Authenticate returns the principal of a bootstrap token or an administrator's API token. It
// denies JWTs and tokens with roles, because its callers do not check permissions.
func (g AdminGate) Authenticate(ctx context.Context, token string) (record.Principal, error) {
	caller, err := g.auth.AuthenticateAdmin(ctx, token)
	if err != nil {
		return record.Principal{}, err
	}
	if !caller.Admin || len(caller.Roles) > 0 {
		return record.Principal{}, fault.New(fault.Forbidden, "permission denied: the token does not have full administrative access").
			WithHint("create a token with: mcpraft token create NAME --admin")
	}
	return caller.Principal, nil
}

// Openers returns the IDs of each cluster member's root keys, or an error if they cannot be
// determined.
//
// Deprecated: Use [Members].
type Openers func(ctx context.Context) (map[string][]seal.KeyID, error)

// members implements Members. A nil Openers has no members.
func (o Openers) members(ctx context.Context) (members []Member) {
	if o == nil {
		return nil
	}
	opens, err := o(ctx)
	if err != nil {
		return []Member{{Err: err}}
	}
	for _, node := range slices.Sorted(maps.Keys(opens)) {
		members = append(members, Member{Node: node, Opens: opens[node]})
	}
	return members
}
