package authserver

import (
	"crypto/sha256"
	"crypto/subtle"
	"net/url"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// declared returns the client that the configuration declares with the given ID.
func (s *Server) declared(id string) (auth.SignInClient, bool) {
	i := slices.IndexFunc(s.c.Clients, func(c auth.SignInClient) bool { return c.ID == id })
	if i < 0 {
		return auth.SignInClient{}, false
	}
	return s.c.Clients[i], true
}

// wasUndeclared reports whether the public ID of a sign-in's client can only have come from a
// declaration that no longer exists. Nothing would check the secret of that client.
func (s *Server) wasUndeclared(id string) bool {
	_, declared := s.declared(id)
	return !declared && id != oauth.CLIClientID && !strings.HasPrefix(id, publicPrefix) && !strings.HasPrefix(id, "https://")
}

// checkSecret returns an error if the client has a secret, and sent differs from it. Not every client
// encodes the secret in a Basic header, so both forms are valid.
func (s *Server) checkSecret(id, sent string) error {
	c, _ := s.declared(id)
	matches := func(text string) bool {
		got, want := sha256.Sum256([]byte(text)), sha256.Sum256([]byte(c.Secret))
		return subtle.ConstantTimeCompare(got[:], want[:]) == 1
	}
	if decoded, _ := url.QueryUnescape(sent); c.Secret == "" || matches(sent) || matches(decoded) {
		return nil
	}
	return oauthError(invalidClient, "the client secret is missing or wrong; send it with client_secret_basic or client_secret_post")
}
