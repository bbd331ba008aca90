package fsm

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// HoldersSince is the cluster version from which tokens, homes, approvals and shared sessions record their holder.
const HoldersSince = 9

func namesHolder(p *Proposal) bool {
	switch c := p.Command.(type) {
	case *PutToken:
		return c.Token.Holding != nil
	case *BindFiles:
		return !c.Files.ID.Holder.IsZero() || c.Files.FirstUsed != 0
	case *MoveFiles:
		return !c.ID.Holder.IsZero()
	case *ClearFiles:
		return !c.ID.Holder.IsZero()
	case *RequestApproval:
		return !c.Approval.Holder.IsZero()
	case *CreateSession:
		return !c.Session.Holder.IsZero()
	}
	return false
}

// HeldSince returns the time before which the zero holder of the ID p may have been another person, or 0. The name
// of a revoked API token can be used again, so such an ID begins with its oldest token.
func (v *View) HeldSince(scope record.Scope, p record.Principal) (record.LogTime, error) {
	u, err := v.UserOrNew(scope, p)
	if err != nil || p.Issuer != record.TokenIssuer {
		return u.HeldSince(), err
	}
	var named record.Token
	_, err = v.read(tableToken.textKey(scope, p.Subject), &named)
	if err != nil || named.Principal != p {
		return u.HeldSince(), err
	}
	since := named.Held().Since
	for t, err := range v.Tokens(scope, "") {
		switch {
		case err != nil:
			return 0, err
		case t.Principal != p:
		case t.Holding == nil:
			since = min(since, t.Created)
		case t.Holding.Holder.IsZero():
			since = min(since, t.Holding.Since)
		}
	}
	return max(u.HeldSince(), since), nil
}

// Terms reports whose IDs have passed to another holder. It is valid while its View is open.
type Terms struct {
	view   *View
	scope  record.Scope
	tokens map[record.Principal][]record.LogTime // of the users without an identity provider
}

// Terms reads the current terms.
func (v *View) Terms(scope record.Scope) (*Terms, error) {
	terms := &Terms{view: v, scope: scope, tokens: make(map[record.Principal][]record.LogTime)}
	for t, err := range v.Tokens(scope, "") {
		if err != nil {
			return nil, err
		}
		if t.Principal.Issuer == record.TokenIssuer {
			terms.tokens[t.Principal] = append(terms.tokens[t.Principal], t.Held().Holder.Term)
		}
	}
	return terms, nil
}

// HasEnded reports whether no credential of user can have the term of holder. It is meant for display.
func (t *Terms) HasEnded(user record.Principal, holder record.Holder) bool {
	if user.Issuer == record.TokenIssuer {
		return PassesRestrictions(user) && !slices.Contains(t.tokens[user], holder.Term)
	}
	u, err := t.view.UserOrNew(t.scope, user)
	return err == nil && u.Term != holder.Term
}
