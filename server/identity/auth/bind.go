package auth

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// This file computes the facts by which rules match a caller.

// A Binder computes those facts with the settings of a node's issuers. The zero value has no issuers.
type Binder []Issuer

// BindUser sets the standing, groups, addresses and creators by which rules match c, from the claims of c and the
// record u of its user. No other function computes them. It can bind a bound caller again.
func (b Binder) BindUser(view *fsm.View, u *record.User, c *exchange.Caller) error {
	return b.bind(view, u, c, c.Claims())
}

// bind is BindUser with a result of groupsToStore. The restrictions of all groups in stored apply to c.
func (b Binder) bind(view *fsm.View, u *record.User, c *exchange.Caller, stored []string) error {
	bindHolder(u, c)
	bindGroups(c)
	listed, err := b.bindDirectory(view, c)
	err = cmp.Or(err, bindAddresses(view, u, c))
	c.Inherited = WithGroups(*c, append(listed, namesIn(stored)...))
	if err := cmp.Or(err, b.bindInherited(view, u, c)); err != nil {
		return err
	}
	if c.IsToken() {
		b.bindConfirmation(c)
	}
	if c.IsToken() && u.Rejected != 0 || c.Limited && b.Excludes(c.TokenUser()) {
		c.Standing = max(c.Standing, exchange.Rejected)
	}
	*c = c.Identified()
	return nil
}

// BindStored is like BindUser, for a caller whose credentials are not at hand. A user has the groups of the
// newest token, while they are confirmed. They are unknown if none is recorded.
func (b Binder) BindStored(view *fsm.View, c *exchange.Caller) error {
	seen, err := b.bindLastSeen(view, c)
	if err != nil {
		return err
	}
	if c.Method == MethodJWT {
		b.ExpireGroups(view, c, &seen)
	}
	return nil
}

// bindLastSeen is like BindStored, but ignores the age of the groups. It returns the presence of a user.
func (b Binder) bindLastSeen(view *fsm.View, c *exchange.Caller) (seen record.Presence, err error) {
	u, err := view.UserOrNew(0, c.Principal)
	if err != nil {
		return seen, err
	}
	if c.Method == MethodJWT {
		seen, err = view.Presence(0, c.Principal)
		if err != nil {
			return seen, err
		}
		if u.FirstSeen == 0 { // a release before 0.4 wrote the record
			seen.Groups = u.Profile.Groups
		}
		c.ClaimedGroups = record.JoinGroups(seen.Groups, !hasStoredGroups(&u, &seen))
		c.Groups = nil
	}
	return seen, b.BindUser(view, &u, c)
}

// hasStoredGroups reports whether seen has the groups of u, which can be none.
func hasStoredGroups(u *record.User, seen *record.Presence) bool {
	return u.Known() && (u.Erased == 0 || max(seen.Issued, u.Identity.Issued) > u.Erased)
}

// IsBlocked reports whether a block applies to a stored caller. It returns true if it cannot read the user.
func (a *Auth) IsBlocked(stored *exchange.Caller) bool {
	c := *stored
	err := a.readUser(context.Background(), c.Principal, func(view *fsm.View, u *record.User) error { return a.binder.BindUser(view, u, &c) })
	return err != nil || a.rules.IsBlocked(&c)
}

func bindGroups(c *exchange.Caller) {
	claimed := c.Claims()
	if c.ClaimedGroups = claimed; claimed == nil { // so that the effective groups never count as claims
		c.ClaimedGroups = []string{}
	}
	if slices.ContainsFunc(claimed, isMarker) {
		claimed = slices.DeleteFunc(slices.Clone(claimed), isMarker)
	}
	if c.Groups, _ = record.SplitGroups(claimed); len(c.Groups) == 0 {
		c.Groups = nil
	}
	c.GroupsUnknown = areUnknown(c.ClaimedGroups)
	if c.GroupsUnknown && len(c.Remarks) == 0 {
		c.Remarks = []string{exchange.GroupsDoubt + ": ask an administrator to run mcpraft status"}
	}
}

func bindAddresses(view *fsm.View, u *record.User, c *exchange.Caller) error {
	claimed := *cmp.Or(c.Identity, new(record.Identity))
	current := u.IdentityWith(claimed)
	c.Email, c.Addresses, c.Unverified = "", slices.Clone(u.Addresses), nil
	for _, email := range []string{claimed.VerifiedEmail(), current.VerifiedEmail()} {
		if email != "" {
			c.Addresses = append(c.Addresses, record.AddressOf(c.Principal.Issuer, email))
		}
	}
	slices.SortFunc(c.Addresses, func(a, b record.Hash) int { return bytes.Compare(a[:], b[:]) })
	c.Addresses = slices.Compact(c.Addresses)
	for _, email := range slices.Compact([]string{claimed.Email, current.Email}) {
		if h := record.AddressOf(c.Principal.Issuer, email); email != "" && !slices.Contains(c.Addresses, h) {
			c.Unverified = append(c.Unverified, h)
		}
	}
	if email := current.VerifiedEmail(); email != "" {
		owner, err := view.AddressOwner(0, record.AddressOf(c.Principal.Issuer, email))
		if err != nil {
			return err
		}
		if owner == c.Principal || owner == (record.Principal{}) && len(u.Addresses) < record.MaxUserAddresses {
			c.Email = email
		}
	}
	return nil
}

// WithGroups returns the entry of Caller.Inherited that gives c the restrictions of more groups, and of the
// parents of all groups. It returns nil if c has all of those groups.
func WithGroups(c exchange.Caller, more []string) []exchange.Caller {
	all := append(more, c.Groups...)
	all = slices.Compact(slices.Sorted(slices.Values(append(all, exchange.PathsOf(all)...))))
	if len(all) <= len(c.Groups) {
		return nil
	}
	c.Groups, c.Inherited = all, nil
	return []exchange.Caller{c.Identified()}
}

// IsProviderUser reports whether u is a user of an identity provider, and not just a name in an API token.
func (b Binder) IsProviderUser(u *record.User) bool {
	return !Reserved(u.Principal.Issuer) && (u.Known() || b.Issuer(u.Principal.Issuer) != nil)
}

// bindInherited adds the creators and the user of an API token to c.Inherited. The user is last, because a
// rate limit counts the first match, and a creator can invent any number of users.
func (b Binder) bindInherited(view *fsm.View, u *record.User, c *exchange.Caller) error {
	people := c.Creators
	if p := c.Principal; c.Method == MethodToken && !slices.Contains(people, p) && (c.Limited || b.IsProviderUser(u)) {
		people = append(slices.Clip(people), p)
	}
	for _, p := range people {
		if !fsm.PassesRestrictions(p) || p == c.Principal && Reserved(p.Issuer) {
			continue
		}
		creator := exchange.Caller{Principal: p, Method: MethodJWT}
		if i := b.Issuer(p.Issuer); c.Limited && p == c.Principal { // the grants of this entry count
			creator.OpenIssuer = i == nil || i.OutsideAnyone()
		}
		if Reserved(p.Issuer) {
			switch t, err := view.Token(0, p.Subject); {
			case err == nil && t.Principal == p:
				creator = HolderOf(&t)
				creator.Creators = nil // they are in c.Creators
			case err == nil || fault.Of(err) == fault.NotFound: // only its ID is known
				creator = exchange.Caller{Principal: p, Method: MethodToken, ClientID: c.ClientID, Scopes: c.Scopes}
			default:
				return err
			}
		}
		seen, err := b.bindLastSeen(view, &creator)
		if err != nil {
			return err
		}
		if p == c.Principal { // the groups of other creators grant nothing, and a service must survive their vacations
			b.ExpireGroups(view, &creator, &seen)
		}
		c.Inherited = append(append(c.Inherited, creator), creator.Inherited...)
	}
	return nil
}

// rebindInterval limits the age of what a node knows about the user and the creators of an API token.
const rebindInterval = 5 * time.Second

// followUsers starts the due provider checks of the people behind an API token, and limits how long its
// grant is cached.
func (a *Auth) followUsers(view *fsm.View, g *grant) {
	c := &g.caller
	if len(c.Inherited) == 0 && !a.SignsIn(c.Principal.Issuer) {
		return
	}
	interval := a.checkInterval()
	g.refresh = time.Now().Add(min(rebindInterval, interval))
	c.Rebind = g.refresh
	a.startChecks(view, c, interval)
}

func (a *Auth) checkInterval() time.Duration {
	return cmp.Or(a.c.SignIn.CheckInterval, DefaultCheckInterval)
}

// startChecks asks the identity provider about each person behind an API token whose last check is older than
// maxAge. It returns the number of checks that it has started.
func (a *Auth) startChecks(view *fsm.View, c *exchange.Caller, maxAge time.Duration) (started int) {
	if c.Lockout(nil).Standing > exchange.Unconfirmed { // a rejection would delete the user's connection
		return 0
	}
	for _, user := range append(slices.Clip(c.Creators), c.Principal) {
		checked, ok := a.binder.lastCheck(view, user)
		if ok && time.Since(checked) > maxAge && a.checks.begin(user, a.checkInterval()) {
			a.users.StartCheck(user, maxAge)
			started++
		}
	}
	return started
}

// recentChecks holds the start of each user's latest check, so that a failing provider gets no more requests.
type recentChecks struct {
	mu      sync.Mutex
	started map[record.Principal]time.Time
}

// begin reports whether a check of user can start now.
func (r *recentChecks) begin(user record.Principal, interval time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.started[user]) < interval {
		return false
	}
	if r.started == nil {
		r.started = make(map[record.Principal]time.Time)
	}
	maps.DeleteFunc(r.started, func(_ record.Principal, at time.Time) bool { return time.Since(at) >= interval })
	r.started[user] = time.Now()
	return true
}

// subjectClaims returns the claims that have identified the users of an issuer. They always include the
// default, because a cluster that was just upgraded has no history.
func (a *Auth) subjectClaims(ctx context.Context, i *Issuer) ([]string, error) {
	names := []string{"sub"}
	err := a.readUser(ctx, record.Principal{}, func(view *fsm.View, _ *record.User) error {
		for h, err := range view.IssuerHistories(0) {
			if err != nil {
				return err
			}
			if h.Name == i.Name || slices.Contains(h.IDs, i.PrincipalIssuer()) {
				names = append(names, h.Claims...)
			}
		}
		return nil
	})
	return names, err
}

// addFormerIDs sets caller.FormerIDs from the claims of a valid token.
func (v *verifier) addFormerIDs(ctx context.Context, c claims, caller *exchange.Caller) error {
	if v.subjectClaims == nil {
		return nil
	}
	names, err := v.subjectClaims(ctx, &v.c)
	for _, name := range names {
		id, _ := c.text(name)
		if id != "" && id != caller.Principal.Subject && len(id) <= record.MaxPrincipal && !slices.Contains(caller.FormerIDs, id) {
			caller.FormerIDs = append(caller.FormerIDs, id)
		}
	}
	return err
}
