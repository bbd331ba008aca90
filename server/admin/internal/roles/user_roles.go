package roles

import (
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// RolesOf returns the roles that grants give to a user. A named user also has the roles of the user's tokens.
func (h *Handlers) RolesOf(n *lookup.Resolver, view *fsm.View, id record.Principal) (list []adminapi.Holder, err error) {
	policy := n.Call.Access.Now()
	user, err := h.Names.ReadUser(view, id)
	if err != nil {
		return nil, err
	}
	isNamed := id.Issuer == record.TokenIssuer
	for _, held := range policy.Held(&user.Caller) {
		if isNamed && held.Grant.Subject != record.UserOf(id).String() { // grants to anyone add to no token
			continue
		}
		list = append(list, adminapi.Holder{
			Subject: held.Grant.Subject,
			Role:    held.Role,
			On:      held.On,
			Scopes:  held.Lacking,
			When:    policy.When(held.Role),
			Expires: adminapi.TimeAt(held.Grant.Expires),
		})
	}
	if !isNamed {
		return list, nil
	}

	tokens, err := unendedTokens(n, view, id)
	for _, t := range tokens {
		if !n.Call.CanSeeToken(t.Name) {
			continue
		}
		for _, held := range tokenRoles(&t) {
			list = append(list, adminapi.Holder{
				Subject:  operation.TokenNamed(t.Name).String(),
				HeldRole: adminapi.HeldRoleOf(held),
				When:     policy.When(held.Role),
				Expires:  adminapi.TimeAt(t.Expires),
			})
		}
	}
	return list, err
}
