package auth

import (
	"crypto/rand"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
)

const assertionKeysPath = "/.well-known/jwks.json"

// Assert returns a JWT that tells the upstream at audience who is calling
// (docs/guides/caller-identity.md).
func (a *Auth) Assert(audience string, c *exchange.Caller) (string, error) {
	now := time.Now()
	claims := jwt.MapClaims{
		"iss": a.c.PublicURL, "aud": audience, "sub": c.Principal.Issuer + "#" + c.Principal.Subject, "jti": rand.Text(),
		"iat": now.Unix(), "exp": now.Add(keyring.AssertionLifetime).Unix(), "groups": append([]string{}, c.Groups...),
	}
	if c.ClientID != "" && !c.SelfReported {
		claims["client_id"] = c.ClientID
	}
	if c.GroupsUnknown {
		claims["groups_unknown"] = true
	}
	if c.Delegated {
		claims["delegated"] = true
	}
	return a.keys.SignAssertion(claims)
}
