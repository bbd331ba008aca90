package access

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// RulesOut reports whether no role allows the MCP request act to a caller whose token is not at hand. It
// reads only the Principal, ClientID, Creators and Holding of c, and takes the rest from the user's records.
// Conditions and scopes count as met. The result is false while the node loads a change to the rules,
// after which it notifies its watchers.
func (a *Access) RulesOut(ctx context.Context, c *exchange.Caller, act *Act) (bool, error) {
	view, _, err := a.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return false, err
	}
	defer view.Close()
	p := a.Now()
	if stored, err := view.Access(0); err != nil || stored.Revision != p.Revision {
		return false, err
	}
	bound := *c
	if err := a.bind(view, &bound); err != nil || p.Blocked(&bound) != nil {
		return err == nil, err
	}
	if c.Creators == nil && c.Principal.Issuer != record.TokenIssuer { // it can be a JWT
		if allowed, err := p.mightAllowUser(view, c, act, a.bind); allowed || err != nil {
			return false, err
		}
	}
	static := c.Creators == nil && c.Principal.Issuer == record.TokenIssuer // a node's file can define it
	for t, err := range view.Tokens(0, "") {
		if err != nil {
			return false, err
		}
		isOtherHolder := c.Creators != nil && t.Held().Holder != c.Holding.Holder
		if t.Principal != c.Principal || isOtherHolder {
			continue
		}
		static = false
		holder := exchange.Caller{Principal: t.Principal, Admin: t.Admin, Roles: t.Roles, ReceivesGrants: fsm.ReceivesGrants(&t)}
		if !p.mightAllow(&holder, act) {
			continue
		}
		if !t.Limited {
			return false, nil
		}
		if allowed, err := p.mightAllowUser(view, &exchange.Caller{Principal: t.Principal}, act, a.bind); allowed || err != nil {
			return false, err
		}
	}
	return !static, nil
}

// mightAllowUser is like mightAllow, for the newest JWT of a user. Until that is recorded, the user can
// have any group and address.
func (p *Policy) mightAllowUser(view *fsm.View, c *exchange.Caller, act *Act, bind func(*fsm.View, *exchange.Caller) error) (bool, error) {
	stored := exchange.Caller{Principal: c.Principal, Method: methodJWT}
	if err := bind(view, &stored); err != nil {
		return false, err
	}
	user, err := view.UserOrNew(0, c.Principal)
	if err != nil {
		return false, err
	}
	seen, err := view.Presence(0, c.Principal)
	if err != nil {
		return false, err
	}
	holder := exchange.Caller{
		Principal: c.Principal, ClientID: c.ClientID, Method: methodJWT,
		Email: user.Identity.VerifiedEmail(), Groups: slices.Concat(seen.Groups, user.Profile.Groups),
	}
	if stored.DirectoryGroups {
		holder.Groups = stored.Groups
	}
	if allowed := p.mightAllow(&holder, act); allowed || user.FirstSeen != 0 {
		return allowed, nil
	}
	for subject := range p.grants {
		switch s, _ := record.ParseSubject(subject); {
		case s.Issuer != c.Principal.Issuer:
			continue
		case s.Kind == record.SubjectGroup && (!stored.DirectoryGroups || stored.GroupsUnknown):
			holder.Groups = []string{s.Name}
		case s.Kind == record.SubjectEmail:
			holder.Email = s.Name
		default:
			continue
		}
		if p.mightAllow(&holder, act) {
			return true, nil
		}
	}
	return false, nil
}

// mightAllow reports whether c is allowed to do act if it meets all conditions and has all scopes.
func (p *Policy) mightAllow(c *exchange.Caller, act *Act) bool {
	r := &Rights{Mode: p.modeOf(c), listed: p.listed}
	for h, grant := range p.rolesOf(c) {
		if h.condition, h.missingScopes = nil, nil; p.inEffect(&h, grant) {
			r.roles = append(r.roles, h)
		}
	}
	return !r.Predict(act).Denied()
}
