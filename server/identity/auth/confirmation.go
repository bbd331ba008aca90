package auth

import (
	"cmp"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// An API token proves nothing about its user. This file limits how long the token relies on what the identity
// provider last reported. A sign-in, a check at the provider, a JWT and an ID-JAG each confirm the user.

const (
	confirmationLifetime = 7 * 24 * time.Hour // denials and the manual state this value
	confirmationNotice   = 3 * 24 * time.Hour // of a warning, so that a long weekend causes none
)

// hasLogin reports whether the gateway is a client of i, and so can ask it about users. i can be nil.
func (i *Issuer) hasLogin() bool { return i != nil && i.Login.ClientID != "" }

// ExpireGroups sets the confirmation of a user who was bound from the stored presence seen. If the confirmation has
// expired, the groups from claims stop granting, and continue to restrict.
func (b Binder) ExpireGroups(view *fsm.View, user *exchange.Caller, seen *record.Presence) {
	since := view.Date(cmp.Or(seen.Confirmed, seen.Awaited))
	if since == 0 { // the period starts after the upgrade; see Auth.Confirm
		return
	}
	var confirmation exchange.Confirmation
	if seen.Confirmed != 0 {
		confirmation.At = since.Time()
	}
	user.SetConfirmation(confirmation)
	claimed := b.groupsFromClaims(user)
	if len(claimed) == 0 && !b.needsConfirmation(user) {
		return
	}
	confirmation.Until = since.Time().Add(confirmationLifetime)
	user.SetConfirmation(confirmation)
	if len(claimed) == 0 || time.Now().Before(confirmation.Until) {
		return
	}
	restricting := slices.Clone(user.Groups)
	for i := range user.Inherited {
		restricting = append(restricting, user.Inherited[i].Groups...)
	}
	user.Groups = slices.DeleteFunc(slices.Clone(user.Groups), func(group string) bool {
		_, found := slices.BinarySearch(claimed, group)
		return found
	})
	confirmation.ExpiredGroups = claimed
	user.SetConfirmation(confirmation)
	user.Inherited = WithGroups(*user, restricting)
	*user = user.Identified()
}

// groupsFromClaims returns the groups of a bound user that SCIM does not maintain, sorted.
func (b Binder) groupsFromClaims(user *exchange.Caller) []string {
	groups := slices.Sorted(slices.Values(user.Groups))
	if !user.DirectoryGroups {
		return groups
	}
	i := b.Issuer(user.Principal.Issuer)
	return slices.DeleteFunc(groups, func(group string) bool { return i == nil || !i.IsClaimValue(group) })
}

// needsConfirmation reports whether the API tokens of a bound user stop without a confirmation. SCIM reports a
// user who leaves. An issuer of plain JWTs cannot be asked, so only its groups expire.
func (b Binder) needsConfirmation(user *exchange.Caller) bool {
	i := b.Issuer(user.Principal.Issuer)
	if !i.hasLogin() {
		return false
	}
	return i.SCIM == nil || user.Provisioned == 0
}

// bindConfirmation applies the confirmation of its user to the API token of c, after bindInherited.
func (b Binder) bindConfirmation(c *exchange.Caller) {
	c.ClearConfirmation()
	c.Remarks = nil
	if Reserved(c.Principal.Issuer) {
		return
	}
	user := c.TokenUser()
	stops := b.needsConfirmation(user)
	if user.Confirmation().Until.IsZero() || !stops && !c.Limited {
		return
	}
	c.SetConfirmation(user.Confirmation())
	switch {
	case time.Now().Before(c.Confirmation().Until):
	case stops:
		c.Standing = max(c.Standing, exchange.Unconfirmed)
	default:
		c.Remarks = []string{exchange.UnconfirmedGroupsDoubt}
	}
}

// lastCheck returns when the gateway last asked the identity provider about a user. ok is false if it cannot ask.
func (b Binder) lastCheck(view *fsm.View, user record.Principal) (at time.Time, ok bool) {
	if !b.Issuer(user.Issuer).hasLogin() {
		return time.Time{}, false
	}
	c, err := view.Connection(0, record.IssuerKey(user))
	if err != nil || c.NeedsLogin {
		return time.Time{}, false
	}
	return view.Date(c.Checked).Time(), c.Tokens.Refreshable || c.Tokens.Expires == 0
}

// mustSignIn reports whether the user of a bound API token is to be warned that Confirmation.Until is near or
// has passed. A user who was never confirmed gets the whole period as notice, unless the gateway can ask.
func (a *Auth) mustSignIn(view *fsm.View, c *exchange.Caller) bool {
	switch {
	case c.Confirmation().Until.IsZero():
		return false
	case time.Until(c.Confirmation().Until) < confirmationNotice:
		return true
	case !c.Confirmation().At.IsZero():
		return false
	}
	_, canAsk := a.binder.lastCheck(view, c.Principal)
	return !canAsk
}

// SignInDeadline returns the time by which the user of a browser session must sign in again, or else the user's
// API tokens lose access. It returns the zero time if the user needs no warning.
func (a *Auth) SignInDeadline(view *fsm.View, c *exchange.Caller) (time.Time, error) {
	if c.IsToken() {
		if a.mustSignIn(view, c) {
			return c.Confirmation().Until, nil
		}
		return time.Time{}, nil
	}
	if _, canAsk := a.binder.lastCheck(view, c.Principal); canAsk {
		return time.Time{}, nil
	}
	for t, err := range view.Tokens(0, "") {
		if err != nil {
			return time.Time{}, err
		}
		if t.Principal != c.Principal || a.hasExpired(&t) {
			continue
		}
		holder := HolderOf(&t)
		if err := a.binder.BindStored(view, &holder); err != nil {
			return time.Time{}, err
		}
		if holder.Confirmation().Until.IsZero() {
			continue
		}
		if time.Since(holder.Confirmation().At) > fsm.PresenceInterval { // the confirmation by c has not committed yet
			return time.Now().Add(confirmationLifetime), nil
		}
		return holder.Confirmation().Until, nil
	}
	return time.Time{}, nil
}

func (a *Auth) hasExpired(t *record.Token) bool {
	return t.Expires != 0 && !a.node.Now().Before(t.Expires.Time())
}

// renewsConfirmation reports whether committing o would renew a confirmation that is due.
func renewsConfirmation(view *fsm.View, o *fsm.Observation, seen *record.Presence) bool {
	if view.Meta().ClusterVersion < fsm.ConfirmationsSince {
		return false
	}
	return time.Since(view.Date(seen.Confirmed).Time()) >= fsm.PresenceInterval && slices.Equal(o.Groups, seen.Groups)
}
