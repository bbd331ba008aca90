package auth

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// This file applies the SCIM directory to callers.

// These entries of Caller.ClaimedGroups retain facts about claims that are not stored. They are never groups.
const (
	otherClaimsKnown = "mcpraft:other-claims-known" // only the groups claim causes record.UnknownGroups
	needsLoginGroup  = "mcpraft:needs-login-group"  // no CLAIM=VALUE of Issuer.Require matches
)

func isMarker(group string) bool {
	return group == otherClaimsKnown || group == needsLoginGroup || strings.HasPrefix(group, retained)
}

// Issuer returns the issuer with the given ID, or nil.
func (b Binder) Issuer(id string) *Issuer {
	for i := range b {
		if b[i].PrincipalIssuer() == id {
			return &b[i]
		}
	}
	return nil
}

// HasDirectoryGroups reports whether SCIM provides the groups of provisioned users. i can be nil.
func (i *Issuer) HasDirectoryGroups() bool { return i != nil && i.SCIM != nil && i.SCIM.Groups != "" }

// IsClaimValue reports whether a group is a value of an entry of i.Claims.
func (i *Issuer) IsClaimValue(group string) bool {
	return slices.ContainsFunc(i.Claims, func(claim string) bool { return strings.HasPrefix(group, claim+"=") })
}

// DirectoryUser returns the record that decides about a user who has also had the subjects formerIDs. The
// record under the user's current ID takes precedence, because a corrected mapping leaves a tombstone under
// the former subject. Otherwise the strictest record under any ID of the user applies.
func (b Binder) DirectoryUser(view *fsm.View, user record.Principal, formerIDs []string) (found record.DirectoryUser, err error) {
	if Reserved(user.Issuer) {
		return found, nil
	}
	var name string
	found, err = view.DirectoryUser(0, user)
	if i := b.Issuer(user.Issuer); err != nil || i != nil && found.State != record.DirectoryAbsent {
		return found, err
	} else if i != nil {
		name = i.Name
	}
	stored, err := view.UserOrNew(0, user)
	if err != nil {
		return found, err
	}
	issuers, err := view.FormerIssuerIDs(0, name, user.Issuer)
	for _, issuer := range append(issuers, user.Issuer) {
		for _, subject := range slices.Concat(formerIDs, stored.OtherSubjects, []string{user.Subject}) {
			other, err := view.DirectoryUser(0, record.Principal{Issuer: issuer, Subject: subject})
			if err != nil {
				return found, err
			}
			// An API token can act under a former ID. No other record that a provider has stopped updating admits anyone.
			continues := name == "" && subject == user.Subject && b.Issuer(issuer) != nil && exchange.StandingOf(&found) == exchange.InGoodStanding && other.State.Listed()
			if continues || exchange.StandingOf(&other) > exchange.StandingOf(&found) {
				found = other
			}
		}
	}
	return found, err
}

// isRequired reports whether the issuer that has or had an ID denies unprovisioned users.
func (b Binder) isRequired(view *fsm.View, id string) (bool, error) {
	for i := range b {
		if b[i].SCIM == nil || !b[i].SCIM.Required {
			continue
		}
		if b[i].PrincipalIssuer() == id {
			return true, nil
		}
		formers, err := view.FormerIssuerIDs(0, b[i].Name, b[i].PrincipalIssuer())
		if err != nil || b.Issuer(id) == nil && slices.Contains(formers, id) {
			return true, err
		}
	}
	return false, nil
}

// bindDirectory sets the standing of c. With scim.groups, it replaces the groups of a provisioned user, because
// a union would grant by a removed group until the token expires. Otherwise it returns the directory's groups.
func (b Binder) bindDirectory(view *fsm.View, c *exchange.Caller) (listed []string, err error) {
	u, err := b.DirectoryUser(view, c.Principal, c.FormerIDs)
	c.Standing, c.Deactivated, c.Provisioned, c.DirectoryGroups = exchange.StandingOf(&u), u.Deactivated, 0, false
	if err != nil || Reserved(c.Principal.Issuer) {
		return nil, err
	}
	i := b.Issuer(u.Issuer)
	isOwn := fsm.FoldedID(u.Principal()) == fsm.FoldedID(c.Principal) || b.Issuer(c.Principal.Issuer) == nil // or else it acts under a former ID
	if i == nil || u.State == record.DirectoryAbsent || !isOwn {
		required, err := b.isRequired(view, c.Principal.Issuer)
		if required {
			c.Standing = max(c.Standing, exchange.Unprovisioned)
		}
		return nil, err
	}
	if c.Provisioned = u.Stamp.Modified; c.Method != MethodJWT || i.SCIM == nil {
		return nil, nil
	}
	if !i.HasDirectoryGroups() { // no setting selects the name that rules use
		names, err := view.DirectoryGroupNames(0, &u, false)
		ids, errIDs := view.DirectoryGroupNames(0, &u, true)
		return slices.DeleteFunc(namesIn(append(names, ids...)), i.IsClaimValue), cmp.Or(err, errIDs)
	}
	groups, err := view.DirectoryGroupNames(0, &u, i.SCIM.Groups == SCIMGroupsByExternalID)
	groups = slices.DeleteFunc(groups, func(name string) bool { return i.IsClaimValue(name) || name == record.UnknownGroups })
	for _, group := range c.Groups {
		if i.IsClaimValue(group) {
			groups = append(groups, group)
		}
	}
	slices.Sort(groups)
	c.Groups, c.DirectoryGroups = slices.Compact(groups), true
	if c.GroupsUnknown = c.GroupsUnknown && len(i.Claims) > 0 && !slices.Contains(c.ClaimedGroups, otherClaimsKnown); !c.GroupsUnknown {
		c.Remarks = slices.DeleteFunc(slices.Clone(c.Remarks), func(remark string) bool {
			return !slices.ContainsFunc(i.Claims, func(claim string) bool { return strings.Contains(remark, "claim "+claim) })
		})
	}
	return nil, err
}

func isClaimEntry(entry string) bool { return strings.Contains(entry, "=") }

// awaitsGroups reports whether only the directory can tell if a user with the claims c meets require.
func (v *verifier) awaitsGroups(require []string, c claims) bool {
	return v.c.HasDirectoryGroups() && !v.meets(require, c, nil) && slices.ContainsFunc(require, func(entry string) bool { return !isClaimEntry(entry) })
}

// hasGroupOf reports whether a bound caller is in a group that require names.
func (i *Issuer) hasGroupOf(require []string, c *exchange.Caller) bool {
	return slices.ContainsFunc(require, func(entry string) bool {
		if i.IsGitHub() && !c.DirectoryGroups {
			entry = strings.ToLower(entry)
		}
		return !isClaimEntry(entry) && exchange.InGroup(c.Groups, entry)
	})
}

// lacksLoginGroup reports whether a bound caller has signed in because of a group, and is in none now.
func (i *Issuer) lacksLoginGroup(c *exchange.Caller) bool {
	return i.HasDirectoryGroups() && len(i.Require) > 0 && !i.hasGroupOf(i.Require, c) &&
		(!slices.ContainsFunc(i.Require, isClaimEntry) || slices.Contains(c.ClaimedGroups, needsLoginGroup))
}

// Excludes reports whether the requirements of its issuer certainly reject a provisioned, bound caller, both
// with a JWT and at a sign-in.
func (b Binder) Excludes(c *exchange.Caller) bool {
	i := b.Issuer(c.Principal.Issuer)
	if i == nil || !c.DirectoryGroups {
		return false
	}
	mayUseJWT := i.acceptsJWTs() && (len(i.RequireJWT) == 0 || slices.ContainsFunc(i.RequireJWT, isClaimEntry) || i.hasGroupOf(i.RequireJWT, c))
	return !mayUseJWT && (i.Login.ClientID == "" || i.lacksLoginGroup(c))
}

// checkRequire evaluates the part of a requirement that depends on the directory, after g is bound.
func (a *Auth) checkRequire(g *grant) error {
	c := &g.caller
	i := a.binder.Issuer(c.Principal.Issuer)
	var err *fault.Error
	switch {
	case g.issued.session && i.lacksLoginGroup(c):
		err = i.errLoginRequire(c)
	case g.issued.needsGroup && !i.hasGroupOf(i.RequireJWT, c):
		err = i.errRequire(c)
	default:
		return nil
	}
	return rejected(err, reasonClaims, err.Message, "")
}

func (i *Issuer) errRequire(c *exchange.Caller) *fault.Error {
	return fault.New(fault.Unauthenticated, "invalid token: this gateway does not admit the account %s at %s", c.Principal.Subject, i.Name).
		WithHint("use your organization's account, or ask an administrator to check auth.issuers.%s.require", i.Name)
}

func (i *Issuer) errLoginRequire(c *exchange.Caller) *fault.Error {
	return fault.New(fault.Forbidden, "the account %s at %s is not allowed to sign in to this gateway", c.Principal.Subject, i.Name).
		WithHint("use your organization's account, or ask an administrator to check auth.issuers.%s.login.require", i.Name)
}

// denial returns the error for a blocked caller. Its hint names auth unblock only if that can help.
func (a *Auth) denial(c *exchange.Caller) error {
	err := a.rules.Lockout(c).Err(c)
	creator, stopped := StoppingCreator(c, a.rules.IsBlocked)
	if !stopped {
		return cmp.Or(err, errBlocked)
	}
	e := fault.New(fault.Forbidden, "a creator of this API token is blocked at this gateway")
	if err != nil {
		e.Message = fault.As(err).Message
	}
	e.WithHint("an administrator can take over the token, and give you its new secret: mcpraft token rotate %s", c.Token).
		WithDetail(callcause.DetailRule, c.Token+" by "+record.UserOf(creator).String())
	return callcause.With(callcause.TokenStopped, exchange.Deny(exchange.DeniedBlock, e))
}

// StoppingCreator returns the creator because of whom the API token of c is blocked. It returns false if the
// token would also be blocked without its creators.
func StoppingCreator(c *exchange.Caller, isBlocked func(*exchange.Caller) bool) (record.Principal, bool) {
	blockedWith := func(creator record.Principal) bool {
		isOther := func(p record.Principal) bool { return p != creator && p != c.Principal }
		only := *c
		only.Creators = slices.DeleteFunc(slices.Clone(c.Creators), isOther)
		only.Inherited = slices.DeleteFunc(slices.Clone(c.Inherited), func(i exchange.Caller) bool { return isOther(i.Principal) })
		return isBlocked(&only)
	}
	if i := slices.IndexFunc(c.Creators, blockedWith); i >= 0 && !blockedWith(c.Principal) {
		return c.Creators[i], true
	}
	return record.Principal{}, false
}

// CheckProvisioned returns fault.Forbidden if the directory denies a user, or has deactivated the user after
// a sign-in that began at since. since is 0 for a new sign-in.
func (a *Auth) CheckProvisioned(ctx context.Context, user record.Principal, since record.LogTime) error {
	return a.readUser(ctx, user, func(view *fsm.View, _ *record.User) error {
		c := exchange.Caller{Principal: user}
		if _, err := a.binder.bindDirectory(view, &c); err != nil {
			return err
		}
		if l := c.Lockout(nil); l.Denies() || since == 0 || since > c.Deactivated {
			return l.Err(&c)
		}
		return fault.New(fault.Forbidden, "the identity provider has deactivated this user since the sign-in")
	})
}

// linkSubjects reports the former subjects of c that the directory or a credential can still have. Sign-ins
// and API tokens have no claims, so only this link lets a deactivation of either subject reach them.
func (a *Auth) linkSubjects(view *fsm.View, u *record.User, c *exchange.Caller) error {
	if len(c.FormerIDs) == 0 {
		return nil
	}
	if i := a.binder.Issuer(c.Principal.Issuer); (i == nil || i.SCIM == nil) && c.Standing == exchange.InGoodStanding {
		return nil
	}
	o := fsm.Observation{User: c.Principal} // without claims, so that it does not count as a return
	for _, id := range c.FormerIDs {
		p := record.Principal{Issuer: c.Principal.Issuer, Subject: id}
		listed, err := view.DirectoryUser(0, p)
		former, unread := view.UserOrNew(0, p)
		if err = cmp.Or(err, unread); err != nil {
			return err
		}
		if listed.State != record.DirectoryAbsent && c.Provisioned == 0 && u.LacksSubject(id) || former.Known() && former.LacksSubject(c.Principal.Subject) {
			o.FormerIDs = append(o.FormerIDs, id)
		}
	}
	if o.FormerIDs != nil {
		a.users.Observe(o)
	}
	return nil
}

// directorySubjects returns the folded subjects whose directory records c depends on, under any issuer.
func directorySubjects(view *fsm.View, c *exchange.Caller) (subjects []string, err error) {
	subjects = slices.Clone(c.FormerIDs)
	for _, p := range append(slices.Clip(c.Creators), c.Principal) {
		if Reserved(p.Issuer) {
			continue
		}
		u, err := view.UserOrNew(0, p)
		if err != nil {
			return nil, err
		}
		subjects = append(append(subjects, p.Subject), u.OtherSubjects...)
	}
	for i, subject := range subjects {
		subjects[i] = fsm.FoldedID(record.Principal{Subject: subject}).Subject
	}
	return subjects, nil
}
