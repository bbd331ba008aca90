package oauth

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// This file has the workarounds for providers that deviate from the specifications. The guide
// docs/guides/logins.md lists them.

const offlineAccess = "offline_access"

func hostOf(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

// IsEntra reports whether issuer is Microsoft Entra ID.
func IsEntra(issuer string) bool {
	return slices.Contains([]string{"login.microsoftonline.com", "login.microsoftonline.us"}, hostOf(issuer))
}

// IsGoogle reports whether issuer is Google.
func IsGoogle(issuer string) bool { return hostOf(issuer) == "accounts.google.com" }

// sameIssuer reports whether the issuer in a metadata document is the expected issuer. Google's MCP
// servers add a trailing slash, and Entra's endpoints for several tenants publish a template.
func sameIssuer(published, expected string) bool {
	published, expected = strings.TrimSuffix(published, "/"), strings.TrimSuffix(expected, "/")
	if published == expected {
		return true
	}
	return IsEntra(expected) && slices.ContainsFunc([]string{"common", "organizations"}, func(tenant string) bool {
		return strings.Replace(published, "{tenantid}", tenant, 1) == expected
	})
}

// adapt adds what the provider needs to issue a refresh token, and removes what it rejects. The
// values in q take precedence.
func (p *Provider) adapt(q Query) {
	setDefault := func(name, value string) {
		if !slices.ContainsFunc(p.Params, func(param string) bool { return strings.HasPrefix(param, name+"=") }) {
			p.Params = append(p.Params, name+"="+value)
		}
	}
	s := p.Server
	if IsGoogle(s.Issuer) {
		p.Scopes = slices.DeleteFunc(p.Scopes, func(scope string) bool { return scope == offlineAccess })
		setDefault("access_type", "offline")
		setDefault("prompt", "consent")
		return
	}
	// Alone, offline_access would replace the provider's default scopes.
	if len(p.Scopes) > 0 && slices.Contains(s.Scopes, offlineAccess) && !slices.Contains(p.Scopes, offlineAccess) {
		p.Scopes = append(p.Scopes, offlineAccess)
	}
	switch {
	case IsEntra(s.Issuer): // prompt=consent would require an administrator in many tenants
		p.Resource, s.ChallengeMethods = q.Resource, []string{"S256"}
	case slices.Contains(p.Scopes, offlineAccess): // OpenID Connect Core, section 11
		setDefault("prompt", "consent")
	}
}

// GrantRejected reports whether err means that a refresh token will never work again.
func GrantRejected(err error) bool {
	return errors.Is(err, ErrUserRejected) || hasCode(err, "invalid_grant",
		"bad_refresh_token",                                       // GitHub
		"invalid_refresh_token", "token_revoked", "token_expired", // Slack
		"token_inactive",                                             // Hydra
		"interaction_required", "login_required", "consent_required") // Entra
}

// ClientRejected reports whether err means that the provider does not accept the client.
func ClientRejected(err error) bool {
	return hasCode(err, "invalid_client",
		"incorrect_client_credentials",           // GitHub
		"invalid_client_id", "bad_client_secret") // Slack
}

// hasCode reports whether err is a definite response with one of codes. An overloaded or failing
// provider proves nothing, whatever its response contains.
func hasCode(err error, codes ...string) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Status < 500 && e.Status != http.StatusTooManyRequests && slices.Contains(codes, e.Code)
}
