package auth

import (
	"regexp"
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// An Attempt is the outcome of a sign-in at an issuer, or of the verification of one of its tokens.
type Attempt struct {
	Issuer  string // its name
	IsToken bool
	Subject string // of a token that has a valid signature
	Failure string // "" for a success; a Failure constant, or the reason of an exchange.Rejection
	Detail  string // names no user, and has no text that an unauthenticated client can choose
}

// The values of Attempt.Failure for the steps of a sign-in. Nodes exchange them.
const (
	FailureNoReturn = "no_return" // the sign-in has begun; a second Attempt follows if the browser returns
	FailureProvider = "provider"  // the provider is unreachable or broken
	FailureDenied   = "denied"    // the provider sent the browser back with an error
	FailureClient   = "client"    // the provider rejects the gateway's client, which raises an alarm
	FailureCode     = "code"      // the provider rejects the authorization code
	FailureRequire  = "require"   // the gateway does not admit the user
	FailureOther    = "other"
)

var errorCode = regexp.MustCompile(`^[a-z_]{1,40}$`)

func (a *Auth) report(attempt Attempt) {
	if a.c.Observe != nil {
		a.c.Observe(attempt)
	}
}

// observeSignIn reports a sign-in that has ended with err, which can be nil.
func (a *Auth) observeSignIn(issuer string, err error) {
	attempt := Attempt{Issuer: issuer}
	switch r, kind := exchange.RejectionOf(err), fault.Of(err); {
	case err == nil:
	case r != nil:
		attempt.Failure, attempt.Detail = r.Reason, mismatchOf(r)
	case kind == fault.Forbidden:
		attempt.Failure = FailureRequire
	case kind == fault.Unauthenticated:
		attempt.Failure, attempt.Detail = FailureOther, fault.As(err).Message
	default:
		attempt.Failure, attempt.Detail = FailureProvider, fault.As(err).Message
	}
	a.report(attempt)
}

// observeToken reports the verification of a JWT. Working clients also send expired tokens.
func (a *Auth) observeToken(v *verifier, subject string, err error) {
	attempt := Attempt{Issuer: v.c.Name, IsToken: true, Subject: subject}
	if r := exchange.RejectionOf(err); r != nil && r.Reason != reasonExpired {
		attempt.Failure, attempt.Subject, attempt.Detail = r.Reason, r.Subject, mismatchOf(r)
	} else if err != nil {
		return
	}
	a.report(attempt)
}

// mismatchOf returns the values that r has compared, if the issuer has signed them and they name no user.
func mismatchOf(r *exchange.Rejection) string {
	if !slices.Contains([]string{reasonAudience, reasonScope, reasonExpired, reasonNotYetValid}, r.Reason) {
		return ""
	}
	return r.Found + ", but must be " + r.Expected
}
