package exchange

import (
	"slices"
	"strings"
)

// DefaultScope is the short name that requests every granted scope of a resource from Entra ID.
// Tokens never contain it.
const DefaultScope = ".default"

// SplitScope splits a full scope name, such as api://app/use, into its resource and its short
// name. The resource is empty if scope has no slash.
func SplitScope(scope string) (resource, name string) {
	i := strings.LastIndexByte(scope, '/')
	if i < 0 {
		return "", scope
	}
	return strings.TrimRight(scope[:i], "/"), scope[i+1:]
}

// HasScope reports whether the caller's token has scope. A short name in the token satisfies a
// full name only if the resource of the full name is in ScopeResources.
func (c *Caller) HasScope(scope string) bool {
	if slices.Contains(c.Scopes, scope) {
		return true
	}
	resource, name := SplitScope(scope)
	return slices.Contains(c.ScopeResources, resource) && (name == DefaultScope || slices.Contains(c.Scopes, name))
}
