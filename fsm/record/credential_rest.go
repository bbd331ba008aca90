package record

import (
	"cmp"
	"encoding/base64"
	"net/textproto"
	"slices"
	"strings"
)

// QueryPrefix marks a query parameter in the result of Credential.SentIn. No header name contains it.
const QueryPrefix = "query:"

// SentIn returns the headers or query parameters that carry c, separated by commas.
func (c *Credential) SentIn() string {
	if len(c.Query) > 0 {
		return QueryPrefix + strings.Join(c.Query, ","+QueryPrefix)
	}
	return textproto.CanonicalMIMEHeaderKey(cmp.Or(c.Header, "Authorization"))
}

// BasicValue returns the Authorization header for a password (RFC 7617). If c has no user, secret is
// USER:PASSWORD, or an API key that takes the place of the user.
func (c *Credential) BasicValue(secret string) string {
	if c.User != "" {
		secret = c.User + ":" + secret
	} else if !strings.Contains(secret, ":") {
		secret += ":"
	}
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(secret))
}

// NeedsREST reports whether only REST upstreams can use c. MCP requires tokens in a header, and a
// provider with metadata.
func (c *Credential) NeedsREST() bool { return len(c.Query) > 0 || c.Login.Explicit }

func (c *Credential) validateQueryAndBasic(p *problems) {
	switch {
	case c.Kind == CredentialQuery:
		p.count("query", len(c.Query), MaxHeaders)
	case c.Kind == CredentialKey && !c.Basic:
		p.atMost("query", len(c.Query), 1)
	case len(c.Query) > 0:
		p.add("query", "requires kind query, or kind key without basic")
	}
	for i, name := range c.Query {
		p.text("query", name, MaxName, true)
		if strings.ContainsAny(name, ",=&?# ") || slices.Contains(c.Query[:i], name) {
			p.add("query", "must list only the names of parameters, each once")
		}
	}
	if c.Basic && c.Kind != CredentialKey {
		p.add("basic", "requires kind key; for one shared password, use kind basic")
	}
	p.text("user", c.User, MaxClientID, false)
	if c.User != "" && c.Kind != CredentialBasic || strings.Contains(c.User, ":") {
		p.add("user", "requires kind basic, and must not contain a colon")
	}
	if c.Header != "" && (len(c.Query) > 0 || c.Basic || c.Kind == CredentialBasic) {
		p.add("header", "cannot be used with query or basic")
	}
}
