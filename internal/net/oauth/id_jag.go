package oauth

import (
	"cmp"
	"errors"
	"net/url"
	"slices"
	"time"
)

// This file has the two requests of enterprise-managed authorization. The identity provider exchanges an ID
// token for an Identity Assertion JWT Authorization Grant (ID-JAG), which an authorization server redeems.

const idJAGType = "urn:ietf:params:oauth:token-type:id-jag"

// IDJAGGrant returns the form that exchanges an ID token for an ID-JAG. audience is the issuer URL of the
// authorization server that will redeem it. The other arguments are as for ExchangeGrant.
func IDJAGGrant(idToken, audience, resource string, scopes, params []string) url.Values {
	form := ExchangeGrant("", idToken, resource, scopes, params)
	form.Set("subject_token_type", "urn:ietf:params:oauth:token-type:id_token")
	form.Set("requested_token_type", idJAGType)
	form.Set("audience", audience)
	return form
}

// CheckIDJAG returns an error unless t is an ID-JAG. A provider that ignores the requested type returns a
// token for its own APIs, which another server must not receive.
func (t *Token) CheckIDJAG() error {
	if t.IssuedType != idJAGType {
		return errors.New("it returned a token that is not an ID-JAG")
	}
	return nil
}

// AssertionGrant returns the form that redeems an ID-JAG (RFC 7523). It requests the scopes that the identity
// provider has granted, which can be fewer than the gateway requested. Keycloak adds no scope by itself.
func AssertionGrant(assertion Token, resource string) url.Values {
	form := url.Values{"grant_type": {"urn:ietf:params:oauth:grant-type:jwt-bearer"}, "assertion": {assertion.Access}}
	if scope := cmp.Or(jwtPart(assertion.Access, 1).Get("scope"), assertion.Scope); scope != "" {
		form.Set("scope", scope)
	}
	if resource != "" {
		form.Set("resource", resource)
	}
	return form
}

// ExchangeDenied reports whether err is a provider's decision against a token exchange. If ambiguous is set,
// providers use the same code for a subject token that is no longer valid (RFC 8693, section 2.2.2).
func ExchangeDenied(err error) (denied, ambiguous bool) {
	e, ok := errors.AsType[*Error](err)
	if !ok || !Decided(err) {
		return false, false
	}
	ambiguous = e.cause == causeGrant || e.Code == "invalid_request" && !ClientRejected(err)
	return ambiguous || slices.Contains([]string{"access_denied", "invalid_target", "invalid_scope", "insufficient_user_authentication"}, e.Code), ambiguous
}

// IDLifetime returns how long after now the ID token of t expires, or 0 if it is missing or has expired. It
// does not verify the token.
func (t *Token) IDLifetime(now time.Time) time.Duration {
	return lifetime(url.Values{"expires_at": jwtPart(t.ID, 1)["exp"]}, now)
}
