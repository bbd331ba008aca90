package oauth

import (
	"net/url"
	"slices"
	"strings"
)

// This file has the workarounds for providers that deviate from the specifications. The guide
// docs/guides/logins.md lists them.

// OfflineAccess is the scope with which OpenID Connect requests a refresh token.
const OfflineAccess = "offline_access"

// GoogleIssuer is the issuer URL of Google.
const GoogleIssuer = "https://accounts.google.com"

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
		p.Scopes = slices.DeleteFunc(p.Scopes, func(scope string) bool { return scope == OfflineAccess })
		setDefault("access_type", "offline")
		setDefault("prompt", "consent")
		return
	}
	// Alone, offline_access would replace the provider's default scopes.
	if len(p.Scopes) > 0 && slices.Contains(s.Scopes, OfflineAccess) && !slices.Contains(p.Scopes, OfflineAccess) {
		p.Scopes = append(p.Scopes, OfflineAccess)
	}
	switch {
	case IsEntra(s.Issuer): // prompt=consent would require an administrator in many tenants
		p.Resource, s.ChallengeMethods = q.Resource, []string{"S256"}
	case slices.Contains(p.Scopes, OfflineAccess): // OpenID Connect Core, section 11
		setDefault("prompt", "consent")
	}
}

// AdaptRefresh adds what an issuer needs in a refresh request. Without the scopes of the login, Entra
// ID responds with AADSTS90009 if one application is both the client and the API.
func AdaptRefresh(form url.Values, issuer string, scopes []string) {
	if IsEntra(issuer) && len(scopes) > 0 {
		form.Set("scope", strings.Join(scopes, " "))
	}
}

// SameGoogleProject reports whether two clients at Google can belong to one project. A revocation
// there ends the user's grants to all clients of the project, whose number starts their IDs.
func SameGoogleProject(a, b string) bool {
	project := func(id string) string {
		if number, _, ok := strings.Cut(id, "-"); ok && strings.Trim(number, "0123456789") == "" {
			return number
		}
		return ""
	}
	a, b = project(a), project(b)
	return a == b || a == "" || b == ""
}
