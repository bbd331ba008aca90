package auth

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// This file compares credentials with the record of their user.

// observationRetry is how long a grant is cached while its user's record is out of date.
const observationRetry = 10 * time.Second

// An issuance is when a credential was issued.
type issuance struct {
	at       record.LogTime  // 0 if unknown
	session  bool            // a sign-out ends it; otherwise only a revocation does
	browser  bool            // the user's sign-out in a browser ends it
	ended    bool            // its sign-in has ended
	timeline record.Timeline // if not zero, the only timeline on which it is valid

	needsGroup  bool // a JWT meets Issuer.RequireJWT only through a group
	lacksGroups bool // a JWT has no groups claim
	idJAG       bool // it was issued for an ID-JAG

	// These fields identify its record, if it has one.
	signIn           record.ID
	token, tokenHash string
}

var errAccountChanged = fault.New(fault.Unauthenticated, "cannot sign in: this email address belongs to another account at this gateway").
	WithHint("if the address was reassigned to you, ask an administrator to run: mcpraft users release ADDRESS")

// check is the only comparison of credentials with a user's cutoffs.
func (i issuance) check(view *fsm.View, u *record.User) error {
	switch {
	case i.ended:
		return errSignedOut
	case !i.timeline.IsZero() && i.timeline != view.Meta().Timeline, i.session && u.SignedOut != 0 && i.at <= u.SignedOut,
		i.browser && u.BrowserSignedOut != 0 && i.at <= u.BrowserSignedOut:
		return fault.New(fault.Unauthenticated, "you are no longer signed in").WithHint("sign in again")
	case u.Revoked != 0 && i.at <= u.Revoked && !i.session:
		return fault.New(fault.Unauthenticated, "invalid token: an administrator revoked the tokens of its user at %s", view.Date(u.Revoked).Time().Format(time.RFC3339)).
			WithHint("request a new token with an iat claim from the issuer; for an API token, revoke it and create it again")
	}
	if id := fsm.FoldedID(u.Principal); id != u.Principal && !i.session {
		folded, err := view.UserOrNew(0, id)
		return cmp.Or(err, i.check(view, &folded))
	}
	return nil
}

// followsProfile reports whether the user's profile is newer than the claims of a sign-in or browser session.
func (i issuance) followsProfile(view *fsm.View, user record.Principal) bool {
	if !i.signIn.IsZero() {
		return true
	}
	c, err := view.Connection(0, record.IssuerKey(user))
	return err == nil && c.Checked >= i.at
}

// readUser calls use with this replica's record of a user.
func (a *Auth) readUser(ctx context.Context, p record.Principal, use func(*fsm.View, *record.User) error) error {
	view, _, err := a.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	u, err := view.UserOrNew(0, p)
	if err != nil {
		return err
	}
	return use(view, &u)
}

// IssueTime returns the time to store in a new credential for CheckSignedIn. It is later than every
// sign-out that this replica has applied, whatever the clock says.
func (a *Auth) IssueTime(ctx context.Context) (at record.LogTime, err error) {
	view, _, err := a.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return 0, err
	}
	defer view.Close()
	return view.Meta().LogTime + 1, nil
}

// CheckSignedIn returns fault.Unauthenticated if user was signed out since the given time.
func (a *Auth) CheckSignedIn(ctx context.Context, user record.Principal, since record.LogTime) error {
	return a.readUser(ctx, user, issuance{at: since, session: true}.check)
}

// admitUser checks g against the record of its user, binds its caller, and reports the
// user to Users.Observe. It reads only this replica.
func (a *Auth) admitUser(ctx context.Context, g *grant) error {
	c := &g.caller
	if !Reserved(c.Principal.Issuer) || g.issued.token != "" && !c.Expires.IsZero() {
		c.Cutoffs = &cutoffs{a, g.issued}
	}
	if Reserved(c.Principal.Issuer) && len(c.Creators) == 0 {
		return nil
	}
	if !Reserved(c.Principal.Issuer) || g.issued.token != "" { // an offboarding also revokes a named user
		g.user = record.FoldASCII(fsm.UserKey(c.Principal)) // it also depends on the record of its fsm.FoldedID
	}
	return a.readUser(ctx, c.Principal, func(view *fsm.View, u *record.User) error {
		claimed := *cmp.Or(c.Identity, new(record.Identity))
		if g.issued.session {
			if v, ok := a.issuerNamed(c.Principal.Issuer); ok {
				c.OpenIssuer = v.c.opensLogins()
			}
			if g.issued.followsProfile(view, c.Principal) {
				c.ClaimedGroups, c.Groups = u.Profile.Groups, nil
			}
		}
		seen, err := view.Presence(0, c.Principal)
		groups := a.binder.groupsToStore(g, u, &seen)
		if err := cmp.Or(err, a.binder.bind(view, u, c, groups)); err != nil {
			return err
		}
		// A deactivation signs out only the ID that the directory has, and not its other spellings.
		g.issued.ended = g.issued.ended || g.issued.session && c.Deactivated != 0 && g.issued.at <= c.Deactivated
		if g.subjects, err = directorySubjects(view, c); err != nil {
			return err
		}
		if c.Method == MethodJWT {
			a.users.Admitted(c)
		} else {
			a.followUsers(view, g)
		}
		if Reserved(c.Principal.Issuer) && u.Revoked == 0 {
			return nil
		}
		switch err := cmp.Or(g.issued.check(view, u), a.checkRequire(g)); {
		case err != nil && a.rules.IsBlocked(c): // signing in again does not help
			return errBlocked
		case err != nil:
			return err
		case u.IsOtherAccount(claimed.Account):
			return errAccountChanged
		case c.Standing == exchange.Rejected:
			return errBlocked
		case c.Method != MethodJWT: // an API token proves nothing about its user
			return nil
		}
		c.Delegated = !g.issued.session && u.Rejected != 0 && g.issued.at <= u.Rejected
		if c.Delegated { // its iat can be later by the clock skew, but must not lift the rejection
			claimed.Issued = min(claimed.Issued, u.Rejected)
		}
		err = a.linkSubjects(view, u, c)
		seen.LastSeen = view.Date(seen.LastSeen) // compared with the clock from here on
		g.refresh = seen.LastSeen.Time().Add(fsm.PresenceInterval)
		if g.issued.lacksGroups || len(c.Inherited) > 0 { // nodes do not watch the stored groups
			g.refresh = time.Now().Add(time.Minute)
		}
		o := fsm.Observation{User: c.Principal, Identity: claimed, Groups: groups}
		changesRecords := isNews(&o, c, u, &seen) || renewsConfirmation(view, &o, &seen) || lacksUndatedEmail(view, u, claimed)
		if changesRecords || returns(c, claimed) {
			g.refresh = time.Now().Add(observationRetry)
			a.observe(ctx, view, o, c)
		}
		return err
	})
}

// denialWait limits how long the denial of a blocked user waits for the commit of the user's address.
const denialWait = 500 * time.Millisecond

// observe reports a user. If the user is blocked and the address is new, it waits for the commit. The
// user could otherwise react to the denial with a rename, before any node can link the two addresses.
func (a *Auth) observe(ctx context.Context, view *fsm.View, o fsm.Observation, c *exchange.Caller) {
	if c.Standing == exchange.Deactivated { // a denied attempt must not count as a return if a reactivation commits first
		o.Identity.Issued = min(o.Identity.Issued, c.Deactivated)
	}
	a.users.Observe(o)
	if returns(c, o.Identity) { // so that the user's API tokens work again at once
		a.flush(ctx)
	}
	email := o.Identity.VerifiedEmail()
	if email == "" || !a.rules.IsBlocked(c) {
		return
	}
	if holders, _ := view.AddressHolders(0, record.AddressOf(o.User.Issuer, email)); !slices.Contains(holders, o.User) {
		a.flush(ctx)
	}
}

func (a *Auth) flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, denialWait)
	defer cancel()
	_ = a.users.Flush(ctx) // the observation remains queued
}

// returns reports whether a token is the first that a reactivated user has received since the deactivation.
func returns(c *exchange.Caller, claimed record.Identity) bool {
	return c.Standing == exchange.Dormant && c.Provisioned != 0 && claimed.Issued > c.Deactivated
}

// cutoffs implements exchange.Cutoffs for one credential.
type cutoffs struct {
	auth   *Auth
	issued issuance
}

func (k *cutoffs) Check(ctx context.Context, c exchange.Caller) (exchange.Caller, error) {
	g := grant{caller: c, issued: k.issued}
	err := k.auth.readUser(ctx, c.Principal, func(view *fsm.View, _ *record.User) error { return k.issued.checkRecord(view) })
	if err == nil {
		err = k.auth.admitUser(ctx, &g)
	}
	if errors.Is(err, errBlocked) {
		err = k.auth.denial(&g.caller)
	}
	return g.caller, err
}

// checkRecord returns an error if the sign-in has ended, or the API token was revoked or rotated.
func (i issuance) checkRecord(view *fsm.View) error {
	switch {
	case i.token != "":
		t, err := view.Token(0, i.token)
		if fault.Of(err) == fault.NotFound || err == nil && string(t.Hash) != i.tokenHash {
			return fault.New(fault.Unauthenticated, "the API token %s was revoked or rotated", i.token).WithHint("use a current token")
		}
		return err
	case i.signIn != record.ID{}:
		s, err := view.SignIn(0, i.signIn)
		if fault.Of(err) == fault.NotFound || err == nil && s.Ended != 0 {
			return errSignedOut
		}
		return err
	}
	return nil
}

// IsRevoked reports whether a revocation of all of the user's tokens has ended the API token t.
func IsRevoked(view *fsm.View, u *record.User, t *record.Token) bool {
	return issuance{at: t.Created}.check(view, u) != nil
}

// isNews reports whether committing o would change the records of the user of c.
func isNews(o *fsm.Observation, c *exchange.Caller, u *record.User, seen *record.Presence) bool {
	issued := o.Identity.Issued
	return time.Since(seen.LastSeen.Time()) >= fsm.PresenceInterval ||
		u.IdentityWith(o.Identity) != u.Identity || u.LacksAccount(o.Identity.Account) ||
		c.Email != "" && !u.OwnsEmail() ||
		u.Rejected != 0 && issued > u.Rejected ||
		issued >= seen.Issued && issued > u.Erased && !slices.Equal(o.Groups, seen.Groups)
}

// lacksUndatedEmail reports whether u can be recorded as a holder of its record.User.UndatedEmail.
func lacksUndatedEmail(view *fsm.View, u *record.User, claimed record.Identity) bool {
	email := u.UndatedEmail(claimed)
	if email == "" {
		return false
	}
	holders, err := view.AddressHolders(0, record.AddressOf(u.Principal.Issuer, email))
	return err == nil && !slices.Contains(holders, u.Principal) && (len(holders) > 0 || !u.Released && len(u.Addresses) < record.MaxUserAddresses)
}

// admitLogin completes the caller of a user who has just authenticated at the identity provider. It
// returns the user's profile, and the issuance of the new browser session.
func (a *Auth) admitLogin(ctx context.Context, c *exchange.Caller) (profile record.Profile, issued issuance, err error) {
	err = a.readUser(ctx, c.Principal, func(view *fsm.View, u *record.User) error {
		meta := view.Meta()
		profile, issued = record.Profile{Groups: c.Claims()}, issuance{at: meta.LogTime + 1, session: true, timeline: meta.Timeline}
		if u.IsOtherAccount(c.Identity.Account) {
			return errAccountChanged
		}
		c.Identity.Issued = max(c.Identity.Issued, issued.at) // iat has only seconds
		profile.Identity = *c.Identity
		if err := a.binder.BindUser(view, u, c); err != nil {
			return err
		}
		if a.rules.IsBlocked(c) { // the login commits nothing, but the block must follow the user through a rename
			a.observe(ctx, view, fsm.Observation{User: c.Principal, Identity: *c.Identity, Groups: c.Claims()}, c)
		}
		return a.linkSubjects(view, u, c)
	})
	if i := a.binder.Issuer(c.Principal.Issuer); err == nil && i.lacksLoginGroup(c) && !c.Lockout(nil).Denies() {
		err = i.errLoginRequire(c)
	}
	return profile, issued, err
}
