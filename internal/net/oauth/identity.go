package oauth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// This file has the requests that concern a user's identity provider.

// ErrUserRejected reports that an identity provider no longer confirms a user.
var ErrUserRejected = errors.New("the identity provider does not confirm the user")

// SignInProvider returns the scopes and parameters with which to sign a user in at s, so that the
// gateway also gets a refresh token. more are additional scopes.
func SignInProvider(s *Server, more []string) *Provider {
	p := &Provider{Server: new(*s), Scopes: []string{"openid", "profile"}} // adapt changes the server
	if slices.Contains(s.Scopes, "email") {
		p.Scopes = append(p.Scopes, "email")
	}
	for _, scope := range more {
		if !slices.Contains(p.Scopes, scope) {
			p.Scopes = append(p.Scopes, scope)
		}
	}
	p.adapt(Query{})
	return p
}

// RequestsRefreshToken reports whether a login with p requests a refresh token.
func (p *Provider) RequestsRefreshToken() bool {
	return slices.Contains(p.Scopes, OfflineAccess) || slices.Contains(p.Params, "access_type=offline")
}

// HasCompleteIDTokens reports whether an issuer's userinfo endpoint adds nothing to its ID tokens.
// Entra ID lists groups only in the ID token, and Google has none.
func HasCompleteIDTokens(issuer string) bool { return IsEntra(issuer) || IsGoogle(issuer) }

// AdaptSignInRefresh adds what an issuer needs in a refresh request to return an ID token. more is
// as for SignInProvider.
func AdaptSignInRefresh(form url.Values, issuer string, more []string) {
	AdaptRefresh(form, issuer, append([]string{"openid", "profile", OfflineAccess}, more...))
}

// ExchangeGrant returns the form that exchanges a user's access token for another token: Entra ID's
// on-behalf-of flow, or else RFC 8693. params have the form NAME=VALUE.
func ExchangeGrant(issuer, accessToken, resource string, scopes, params []string) url.Values {
	const accessType = "urn:ietf:params:oauth:token-type:access_token"
	form := url.Values{
		"grant_type":    {"urn:ietf:params:oauth:grant-type:token-exchange"},
		"subject_token": {accessToken}, "subject_token_type": {accessType}, "requested_token_type": {accessType},
	}
	if IsEntra(issuer) {
		form = url.Values{"grant_type": {"urn:ietf:params:oauth:grant-type:jwt-bearer"}, "assertion": {accessToken}, "requested_token_use": {"on_behalf_of"}}
	} else if resource != "" {
		form.Set("resource", resource)
	}
	if len(scopes) > 0 {
		form.Set("scope", strings.Join(scopes, " "))
	}
	fixed := maps.Clone(form)
	for _, param := range params {
		if name, value, _ := strings.Cut(param, "="); !fixed.Has(name) {
			form.Add(name, value)
		}
	}
	return form
}

// GetAs decodes the JSON response to a request with a user's access token. status is 0 if there is
// no response. The error matches ErrUserRejected if the status is 4xx, except during an outage.
func GetAs(ctx context.Context, client *http.Client, address, accessToken string, result any) (status int, err error) {
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return 0, err
	}
	req.Header = http.Header{"Authorization": {"Bearer " + accessToken}, "Accept": {"application/json"}, "User-Agent": {"mcpraft"}}
	res, err := client.Do(req)
	if err != nil {
		return 0, Reason(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, maxResponseBytes))
	switch status = res.StatusCode; {
	case status/100 == 4 && err == nil && !IsOutageStatus(status) && (json.Valid(body) || !isProxyPage(status, body)) && res.Header.Get("Retry-After") == "":
		return status, fmt.Errorf("%w (HTTP %d)", ErrUserRejected, status)
	case status != http.StatusOK:
		return status, fmt.Errorf("it responded with HTTP %d", status)
	case err != nil:
		return 0, Reason(err)
	}
	if (strictjson.Rules{Depth: maxMetadataDepth, AllowUnknown: true}).DecodeBytes(body, result) != nil {
		return res.StatusCode, errors.New("its response is not the expected JSON")
	}
	return res.StatusCode, nil
}

// HasEmailScope reports whether the scope email can add an address to an issuer's access tokens. The other
// issuers need a setting instead, and reject that scope with client credentials.
func HasEmailScope(issuer string) bool {
	host := hostOf(issuer)
	customDomain := strings.Contains(issuer, host+"/oauth2/") || strings.HasSuffix(issuer, host+"/") // of Okta or Auth0
	return !IsEntraTenant(issuer) && !customDomain && !slices.ContainsFunc([]string{".okta.com", ".oktapreview.com", ".auth0.com", ".amazonaws.com"},
		func(domain string) bool { return strings.HasSuffix(host, domain) })
}
