package authserver

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/net/oauth"
)

// builtInRedirects lists the callbacks of well-known clients. A final * stands for one path segment.
var builtInRedirects = []string{
	"https://claude.ai/api/mcp/auth_callback",
	"https://claude.com/api/mcp/auth_callback",
	"https://chatgpt.com/connector_platform_oauth_redirect",
	"https://chatgpt.com/connector/oauth/*",
	"https://vscode.dev/redirect",
	"https://insiders.vscode.dev/redirect",
	"cursor://anysphere.cursor-mcp/oauth/callback",
	"https://www.cursor.com/agents/mcp/oauth/callback",
}

// allows reports whether the gateway redirects to uri at all. Anyone can register a client, so without
// an allowlist, one click on a link could give an attacker a user's access.
func (s *Server) allows(uri string) bool {
	matches := func(allowed string) bool {
		prefix, wildcard := strings.CutSuffix(allowed, "/*")
		segment, below := strings.CutPrefix(uri, prefix+"/")
		return !wildcard && uri == allowed || wildcard && below && segment != "" && !strings.ContainsFunc(segment, isNotAlphanumeric)
	}
	return oauth.CheckRedirectURI(uri) == nil && (oauth.IsLoopbackRedirect(uri) || slices.ContainsFunc(builtInRedirects, matches) || slices.ContainsFunc(s.c.RedirectURIs, matches))
}

// isNotAlphanumeric is true for every rune except ASCII letters, digits, - and _.
func isNotAlphanumeric(r rune) bool {
	return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-' && r != '_'
}

// redirectError explains why allows rejects uri.
func redirectError(uri string) *Error {
	if err := oauth.CheckRedirectURI(uri); err != nil {
		return oauthError(invalidRedirect, "invalid redirect URI %.200s: %v", uri, err)
	}
	return oauthError(invalidRedirect, "the redirect URI %s is not allowed at this gateway; if the client is trustworthy, an administrator can add that URI to auth.sign_in.redirect_uris", uri)
}
