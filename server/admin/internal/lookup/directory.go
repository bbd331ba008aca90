package lookup

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/policy/access"
)

// A StoredUser holds the records of a user, and the caller that the user's newest token would yield.
type StoredUser struct {
	record.User
	seen   record.Presence
	Caller exchange.Caller

	HasNamedToken bool // an API token makes the user a named user
	offboarded    bool // under this ID

	names        record.DirectoryNames
	provisioning *adminapi.Provisioning
}

// ReadUser returns what the cluster has stored about a user, who can be unknown.
func (ns *Names) ReadUser(view *fsm.View, p record.Principal) (u StoredUser, err error) {
	if u.User, err = view.UserOrNew(0, p); err != nil {
		return u, err
	}
	if u.seen, err = view.Presence(0, p); err != nil {
		return u, err
	}
	if u.FirstSeen == 0 { // the record predates cluster version 4
		u.seen.Groups = u.Profile.Groups
	}
	if u.offboarded, err = view.IsOffboarded(0, record.UserOf(p).String()); err != nil {
		return u, err
	}
	u.Caller = exchange.Caller{Principal: p, Method: auth.MethodJWT, ClaimedGroups: u.seen.Groups}
	listed, err := ns.Binder.DirectoryUser(view, p, nil)
	err = cmp.Or(err, ns.Binder.BindUser(view, &u.User, &u.Caller))
	ns.Binder.ExpireGroups(view, &u.Caller, &u.seen)
	u.names, u.provisioning = listed.Names, ns.ProvisioningOf(&listed, &u.Caller)
	return u, err
}

// ClaimRemarks describes the expected claims in which the provider has sent no value for u.
func (ns *Names) ClaimRemarks(view *fsm.View, u *StoredUser) (remarks []string, err error) {
	issuer := ns.Binder.Issuer(u.Principal.Issuer)
	if issuer == nil || !u.Known() || u.Erased != 0 {
		return nil, nil
	}
	rules, err := view.RuleSubjects(0)
	for _, claim := range issuer.ExpectedClaims(rules) {
		if !slices.Contains(issuer.ArrivedClaims(&u.User, &u.seen), claim) {
			remarks = append(remarks, "issuer "+issuer.Name+" has sent no value in the claim "+claim+" for this user; if the user should have one, add the claim at the provider ("+auth.ClaimSettings+")")
		}
	}
	return remarks, err
}

// Shown returns the API form of u.
func (u *StoredUser) Shown(policy *access.Policy) adminapi.User {
	state := adminapi.UserActive
	switch b := policy.StoredBlock(&u.Caller); {
	case b != nil && (b.Kind == record.BlockOffboarding || u.offboarded):
		state = adminapi.UserOffboarded
	case u.Caller.Standing == exchange.Deactivated:
		state = adminapi.UserDeactivated
	case b != nil:
		state = adminapi.UserBlocked
	case !u.Known() && !u.HasNamedToken && u.Caller.Provisioned == 0:
		state = adminapi.UserUnknown
	case u.Rejected != 0:
		state = adminapi.UserRejected
	case u.provisioning != nil && u.provisioning.State == adminapi.UserUnprovisioned:
		state = adminapi.UserUnprovisioned
	}
	return adminapi.User{
		User: adminapi.Principal(u.Principal), Name: cmp.Or(u.Identity.Name, u.names.Display()), Username: cmp.Or(u.Identity.Username, u.names.UserName),
		Email: u.Identity.Email, Provisioning: u.provisioning,
		EmailVerified: u.Identity.VerifiedEmail() != "", OwnsEmail: u.OwnsEmail(), Groups: record.JoinGroups(u.Caller.Groups, u.Caller.GroupsUnknown), State: state,
		FirstSeen: adminapi.TimeAt(u.FirstSeen), LastSeen: adminapi.TimeAt(u.seen.LastSeen), SignedOut: adminapi.TimeAt(u.SignedOut), Revoked: adminapi.TimeAt(u.Revoked),
	}
}

// ProvisioningSize estimates the bytes that the directory adds to the JSON of u.
func (u *StoredUser) ProvisioningSize() int {
	if u.provisioning == nil {
		return 0
	}
	return 256 + 2*len(u.names.UserName) + len(u.names.Display()) + len(strings.Join(u.Caller.Groups, `{"name":"","source":"directory"},`))
}

// Provisions reports whether an issuer uses SCIM.
func (ns *Names) Provisions(issuer string) bool {
	i := ns.Binder.Issuer(issuer)
	return i != nil && i.SCIM != nil
}

// ProvisioningOf describes the bound caller c, whose record is u. It returns nil if SCIM does not affect c.
func (ns *Names) ProvisioningOf(u *record.DirectoryUser, c *exchange.Caller) *adminapi.Provisioning {
	if !ns.Provisions(c.Principal.Issuer) && c.Standing <= exchange.Unconfirmed {
		return nil
	}
	p := &adminapi.Provisioning{
		State:  [...]string{adminapi.UserUnprovisioned, adminapi.UserActive, adminapi.UserDeactivated, adminapi.ProvisioningDeleted}[u.State],
		Denied: c.Standing > exchange.Dormant, Dormant: c.Standing == exchange.Dormant,
		UserName: u.Names.UserName, Modified: adminapi.TimeAt(u.Stamp.Modified), Deactivated: adminapi.TimeAt(u.Deactivated),
	}
	if c.Standing == exchange.Unprovisioned {
		p.State = adminapi.UserUnprovisioned
	}
	for _, name := range c.Groups {
		source := adminapi.GroupFromToken
		if c.DirectoryGroups && !ns.Binder.Issuer(u.Issuer).IsClaimValue(name) {
			source = adminapi.GroupFromDirectory
		}
		p.Groups = append(p.Groups, adminapi.GroupSource{Name: name, Source: source})
	}
	return p
}

// provisionedUsersCalled returns the users who have text as their userName or display name.
func (ns *Names) provisionedUsersCalled(view *fsm.View, text string) (found []record.Principal, err error) {
	add := func(u record.DirectoryUser) {
		if u.Subject != "" && !slices.Contains(found, u.Principal()) {
			found = append(found, u.Principal())
		}
	}
	for _, issuer := range slices.Sorted(maps.Values(ns.Issuers)) {
		u, err := view.DirectoryUserByLogin(0, issuer, text)
		if add(u); err != nil {
			return nil, err
		}
		for u, err := range view.DirectoryUsersByName(0, issuer, text) {
			if add(u); err != nil || len(found) > maxUserMatches {
				return found, err
			}
		}
	}
	return found, nil
}

// Bind completes c with what the cluster has stored about its user.
func (n *Resolver) Bind(c *exchange.Caller) error {
	return n.Read(func(view *fsm.View) error { return n.Names.Binder.BindStored(view, c) })
}

// LockoutWarning returns a warning if the directory denies the API tokens of a user, or "".
func (n *Resolver) LockoutWarning(user record.Principal) string {
	c := exchange.Caller{Principal: user, Method: auth.MethodToken}
	if n.Call.CheckReadsUsers() != nil || n.Bind(&c) != nil || !c.Lockout(nil).Denies() {
		return ""
	}
	reason, next := c.Lockout(nil).Explain(n.ShortID(user))
	return "the token is denied, because " + reason + "; " + next
}
