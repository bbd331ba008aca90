package signin

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

const attemptPurpose = "sign-in attempt"

// Issuers performs the requests of a sign-in. *auth.Auth implements it.
type Issuers interface {
	BeginLogin(ctx context.Context, issuer, redirect string) (address string, b auth.Begun, err error)
	CodeOf(query url.Values, b auth.Begun) (code string, err error)
	FinishLogin(ctx context.Context, b auth.Begun, code string) (credentials string, err error)
}

// A Flow signs browsers in with the OpenID Connect authorization code flow.
type Flow struct {
	Cookies Cookies
	Issuers Issuers
}

// An Attempt is a sign-in in progress. Next describes the following step.
type Attempt[T any] struct {
	auth.Begun
	Next T
}

// Begin starts a sign-in at the named issuer and returns the URL to send the browser to. The issuer
// sends the browser back to redirect. Finish returns next.
func (f Flow) Begin(w http.ResponseWriter, r *http.Request, issuer, redirect, next string) (address string, err error) {
	address, begun, err := f.Issuers.BeginLogin(r.Context(), issuer, redirect)
	if err != nil {
		return "", err
	}
	return address, f.Cookies.SaveAttempt(w, r, attemptPurpose, begun.State, Attempt[string]{begun, next})
}

// Finish handles the issuer's redirect, and returns credentials that every node accepts.
func (f Flow) Finish(w http.ResponseWriter, r *http.Request) (credentials, next string, err error) {
	var a Attempt[string]
	if err := f.Cookies.TakeAttempt(w, r, attemptPurpose, &a); errors.Is(err, ErrNoCookie) {
		return "", "", fault.New(fault.Unauthenticated, "no sign-in was started in this browser, or the attempt has expired").WithHint("sign in again")
	} else if err != nil {
		return "", "", err
	}
	code, err := f.Issuers.CodeOf(r.URL.Query(), a.Begun)
	if err == nil {
		credentials, err = f.Issuers.FinishLogin(r.Context(), a.Begun, code)
	}
	return credentials, a.Next, err
}
