package server

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/server/identity/auth"
)

func TestNodeAcceptsTokensAfterARestartWithoutTheProvider(t *testing.T) {
	t.Parallel()
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"keys":[{"kty":"OKP","crv":"Ed25519","x":%q}]}`, base64.RawURLEncoding.EncodeToString(public))
	}))
	defer provider.Close()
	token, err := jwt.NewWithClaims(jwt.SigningMethodEdDSA, jwt.MapClaims{
		"iss": provider.URL, "sub": "alice", "aud": "admin", "exp": time.Now().Add(time.Hour).Unix(),
	}).SignedString(private)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for _, when := range []string{"before the outage", "after the restart"} {
		c := testConfig(t, dir)
		c.Auth.Issuers = []auth.Issuer{{Name: "corp", Issuer: provider.URL, JWKS: provider.URL, Audiences: []string{"mcp"}, AdminAudience: "admin"}}
		p := start(t, c)
		if _, err := p.server.auth.AuthenticateAdmin(t.Context(), token); err != nil {
			t.Errorf("%s: %v", when, err)
		}
		provider.Close()
		p.end(t)
	}
}
