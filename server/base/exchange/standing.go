package exchange

import (
	"errors"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Standing is what the identity provider and its SCIM directory mean for the credentials of a user.
type Standing uint8

// The standings, from the mildest to the strictest.
const (
	InGoodStanding Standing = iota
	Unconfirmed             // not confirmed in time; only the API tokens that act as the user have this standing
	Dormant                 // reactivated; API tokens are denied until the user authenticates again
	Rejected                // no longer admitted; only the API tokens that act as the user have this standing
	Unprovisioned           // the issuer requires a record, and the user has none
	Deactivated             // or deleted
)

// StandingOf returns the standing that a record gives its user.
func StandingOf(u *record.DirectoryUser) Standing {
	switch {
	case u.State.Denies():
		return Deactivated
	case u.Dormant:
		return Dormant
	}
	return InGoodStanding
}

// A Lockout is the reason why the identity provider denies a caller. The zero value denies nothing.
type Lockout struct {
	Standing Standing
	User     record.Principal // the caller, or a creator of its API token
}

// Lockout returns the strictest reason to deny c. It considers the standings that c was bound with and, if
// current is not nil, its results for the user and the creators.
func (c *Caller) Lockout(current func(record.Principal) Standing) (l Lockout) {
	consider := func(user record.Principal, s Standing) {
		if s > l.Standing && (s != Dormant || c.IsToken()) {
			l = Lockout{s, user}
		}
	}
	consider(c.Principal, c.Standing)
	for i := range c.Inherited {
		consider(c.Inherited[i].Principal, c.Inherited[i].Standing)
	}
	if current != nil {
		consider(c.Principal, current(c.Principal))
		for _, creator := range c.Creators {
			consider(creator, current(creator))
		}
	}
	return l
}

// methodToken equals auth.MethodToken.
const methodToken = "token"

// Denies reports whether l is a reason.
func (l Lockout) Denies() bool { return l.Standing != InGoodStanding }

const confirmationStep = "the user signs in (in the portal, or with mcpraft login), or presents a new token from the identity provider"

// UnconfirmedGroupsDoubt explains Confirmation.ExpiredGroups in denials.
const UnconfirmedGroupsDoubt = "the identity provider has not confirmed the user's groups for seven days, so they grant nothing until " + confirmationStep

// Explain returns the reason and the next step of a denial. who is the name of l.User.
func (l Lockout) Explain(who string) (reason, next string) {
	switch l.Standing {
	case Unconfirmed:
		return "the identity provider has not confirmed " + who + " for seven days", "the user's API tokens work again after " + confirmationStep
	case Dormant:
		return "the identity provider deactivated " + who + ", who has not signed in since the reactivation",
			"the user's API tokens work again after the user signs in, or presents a new token from the identity provider"
	case Rejected:
		return "the identity provider no longer admits " + who, "the user's API tokens work again after the user signs in (mcpraft login), or presents a new token from the identity provider"
	case Unprovisioned:
		return "the identity provider has not provisioned " + who,
			"an administrator of the identity provider must assign the user to this application, with the user's subject as externalId"
	}
	return "the identity provider has deactivated " + who, "signing in again does not help; an administrator of the identity provider must reactivate the user"
}

// Err returns the denial that c receives, or nil.
func (l Lockout) Err(c *Caller) error {
	if !l.Denies() {
		return nil
	}
	who := "this user"
	if l.User != c.Principal {
		who = "a creator of this API token"
	}
	reason, next := l.Explain(who)
	return Deny(DeniedBlock, fault.New(fault.Forbidden, "%s", reason).WithHint("%s", next))
}

// ErrPermissionsChanged is the cause that ends a subscription whose caller now has other roles or groups.
var ErrPermissionsChanged = errors.New("the permissions of the credentials have changed")
