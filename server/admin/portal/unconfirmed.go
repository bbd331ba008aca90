package portal

import (
	"net/url"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
)

// An unconfirmed is the data of the warning that the user's API tokens need a confirmation by the identity provider.
type unconfirmed struct {
	Until   string
	Expired bool
	SignIn  link // zero if the issuer has no login
}

// unconfirmed returns the warning for the signed-in user, or nil.
func (v *visit) unconfirmed(view *fsm.View) (*unconfirmed, error) {
	until, err := v.auth.SignInDeadline(view, &v.caller)
	if err != nil || until.IsZero() {
		return nil, err
	}
	warning := &unconfirmed{Until: until.UTC().Format("Jan 2 at 15:04 UTC"), Expired: time.Now().After(until)}
	issuer := v.c.IssuerNames[v.caller.Principal.Issuer]
	if slices.Contains(v.auth.Logins(), issuer) {
		warning.SignIn = link{issuer, v.base + "/-/signin?" + url.Values{"issuer": {issuer}}.Encode()}
	}
	return warning, nil
}
