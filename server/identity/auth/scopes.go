package auth

import (
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// Entra ID requires clients to request a scope by its full name, RESOURCE/NAME, and writes only
// NAME into the token. The token's audience identifies the resource.

// guid matches an application ID, which is the audience of an Entra ID v2.0 token.
var guid = regexp.MustCompile(`^[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)

// openIDScopes belong to no resource, so clients always request them by these names.
var openIDScopes = []string{"openid", "profile", "email", "address", "phone", "offline_access"}

// scopes returns the scopes in the claim scope (RFC 8693), or else in scp. Each claim can be a
// space-separated string or an array.
func (c claims) scopes() ([]string, error) {
	name := "scp"
	if _, ok := c["scope"]; ok {
		name = "scope"
	}
	list, err := c.list(name)
	return strings.Fields(strings.Join(list, " ")), err
}

// scopeResources returns the names of the resource that the short scopes of a token belong to.
// It returns nil if the token has several audiences, because a scope could belong to any of them.
// It also returns nil unless the token's format or the issuer's required scopes indicate that the
// issuer shortens scopes.
func (v *verifier) scopeResources(c claims) []string {
	audiences, _ := c.list("aud")
	if len(audiences) != 1 {
		return nil
	}
	names := v.resourceNames(audiences[0])
	if scp, _ := c.text("scp"); scp == "" && resourceOf(v.c.Scopes, names) == "" {
		return nil
	}
	return names
}

// resourceNames returns the names under which clients request scopes of the given audience.
func (v *verifier) resourceNames(audience string) []string {
	names := []string{strings.TrimRight(audience, "/")}
	if !strings.Contains(audience, "://") {
		names = append(names, "api://"+audience)
	}
	if !guid.MatchString(audience) {
		return names
	}
	// An application ID does not reveal the application's URIs, so they come from the
	// configuration. A URI without an ID is unambiguous only if there is one application.
	ids := slices.DeleteFunc(slices.Clone(v.c.Audiences), func(a string) bool { return !guid.MatchString(a) })
	only := slices.Equal(ids, []string{audience})
	for _, uri := range append(slices.Clip(v.c.Audiences), commonResource(v.c.Scopes)) {
		uri = strings.TrimRight(uri, "/")
		_, last := exchange.SplitScope(uri)
		if strings.EqualFold(last, audience) || only && strings.Contains(uri, "://") && !guid.MatchString(last) {
			names = append(names, uri)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// commonResource returns the resource of the full names in scopes, or "" if they have several.
func commonResource(scopes []string) (common string) {
	for _, scope := range scopes {
		switch resource, _ := exchange.SplitScope(scope); {
		case common == "":
			common = resource
		case resource != "" && resource != common:
			return ""
		}
	}
	return common
}

// resourceOf returns the first of resources that a full name in scopes uses, or "".
func resourceOf(scopes, resources []string) string {
	for _, scope := range scopes {
		if resource, _ := exchange.SplitScope(scope); slices.Contains(resources, resource) {
			return resource
		}
	}
	return ""
}

// checkScopes returns an error unless caller has every scope that the issuer requires. A token
// for the admin API belongs to another application, so it needs the same short names there.
func (v *verifier) checkScopes(caller exchange.Caller, admin bool) error {
	if admin {
		caller.ScopeResources = slices.Clip(caller.ScopeResources)
		for _, audience := range v.c.Audiences {
			caller.ScopeResources = append(caller.ScopeResources, v.resourceNames(audience)...)
		}
	}
	for _, scope := range v.c.Scopes {
		if !caller.HasScope(scope) {
			required := strings.Join(v.c.Scopes, " ")
			err := fault.New(fault.Forbidden, "the token does not have the scope %q", scope).
				WithHint("ask the issuer for a token with the scopes %s", required).
				WithDetail(detailScope, required)
			return rejected(err, reasonScope, quoted(caller.Scopes...), quoted(v.c.Scopes...))
		}
	}
	return nil
}

// requestNames returns the scopes of c and the missing scopes, sorted, under the names that a
// client must request from the issuer.
func (a *Auth) requestNames(c *exchange.Caller, missing []string) []string {
	names := slices.Concat(c.Scopes, missing)
	var required []string
	if v, ok := a.issuerNamed(c.Principal.Issuer); ok {
		required = v.c.Scopes
	}
	resource := resourceOf(slices.Concat(missing, required), c.ScopeResources)
	// A token that contains a full name is from an issuer that does not shorten scopes.
	if resource != "" && resourceOf(c.Scopes, c.ScopeResources) == "" {
		for i, name := range names {
			if !strings.Contains(name, "/") && !slices.Contains(openIDScopes, name) {
				names[i] = resource + "/" + name
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
