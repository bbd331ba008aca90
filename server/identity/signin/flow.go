package signin

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

const attemptPurpose = "sign-in attempt"

// Issuers performs the requests of a sign-in. *auth.Auth implements it.
type Issuers interface {
	BeginLogin(ctx context.Context, issuer, redirect string) (address string, b auth.Begun, err error)
	CodeOf(query url.Values, b auth.Begun) (code string, err error)
	FinishLogin(ctx context.Context, b auth.Begun, code string, q *exchange.Request) (credentials string, err error)
	RetrySignIn(ctx context.Context, b auth.Begun, failure error) (address string, again auth.Begun, err error)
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

// A Result is the outcome of an issuer's redirect. Without an error, it has Credentials or Retry.
type Result struct {
	Credentials string // accepted by every node
	Retry       string // the URL of another attempt, to which the browser must be sent
	Next        string // as passed to Begin
}

// Finish handles the issuer's redirect. q describes r for the audit log.
func (f Flow) Finish(w http.ResponseWriter, r *http.Request, q *exchange.Request) (Result, error) {
	var a Attempt[string]
	err := f.Cookies.TakeAttempt(w, r, attemptPurpose, &a)
	if errors.Is(err, ErrNoCookie) {
		return Result{}, fault.New(fault.Unauthenticated, "no sign-in was started in this browser, or the attempt has expired").WithHint("sign in again")
	}
	if err != nil {
		return Result{}, err
	}
	result := Result{Next: a.Next}
	code, err := f.Issuers.CodeOf(r.URL.Query(), a.Begun)
	if err == nil {
		result.Credentials, err = f.Issuers.FinishLogin(r.Context(), a.Begun, code, q)
	}
	if err == nil {
		return result, nil
	}
	result.Retry, a.Begun, err = f.Issuers.RetrySignIn(r.Context(), a.Begun, err)
	if err != nil {
		return result, err
	}
	return result, f.Cookies.SaveAttempt(w, r, attemptPurpose, a.State, a)
}
