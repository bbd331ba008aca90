package fakes

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/MicahParks/jwkset"
	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// An IDP is a company's identity provider: it publishes its key and its metadata, and signs
// the tokens of people, whose groups are in realm_access.roles.
type IDP struct {
	*httptest.Server
	key    *ecdsa.PrivateKey
	denied string // a scope that the provider never grants

	mu    sync.Mutex
	codes map[string]url.Values // what was asked for at /authorize
}

// Settings returns the settings of a node that trusts p under the name corp, for the audience mcp.
func (p *IDP) Settings() []string {
	var list []string
	for key, value := range map[string]string{
		"issuer": p.URL, "jwks_url": p.URL + "/jwks", "audience": "mcp", "scopes": DefaultScope, "claims.groups": "realm_access.roles",
	} {
		list = append(list, "auth.issuers.corp."+key+"="+value)
	}
	return list
}

// Sign returns a token for a user.
func (p *IDP) Sign(t *testing.T, audience, person string, scopes []string, groups ...string) string {
	return p.signClaims(t, jwt.MapClaims{"aud": audience, "sub": person, "scope": strings.Join(scopes, " ")}, groups...)
}

func (p *IDP) signClaims(t *testing.T, claims jwt.MapClaims, groups ...string) string {
	claims["iss"], claims["exp"], claims["realm_access"] = p.URL, time.Now().Add(time.Hour).Unix(), map[string]any{"roles": groups}
	token := jwt.NewWithClaims(jwt.SigningMethodES256, claims)
	token.Header["kid"] = "k1"
	text, err := token.SignedString(p.key)
	if err != nil {
		t.Error(err) // also on a goroutine of the server
	}
	return text
}

const DefaultScope = "mcp:use" // the scope of every token

// StartIDP starts an IDP that never grants the scope denied.
func StartIDP(t *testing.T, denied string) *IDP {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	p := &IDP{key: key, denied: denied, codes: make(map[string]url.Values)}
	public, err := jwkset.NewJWKFromKey(key.Public(), jwkset.JWKOptions{Metadata: jwkset.JWKMetadataOptions{KID: "k1"}})
	if err != nil {
		t.Fatal(err)
	}
	say := func(w http.ResponseWriter, v any) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(v)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /jwks", func(w http.ResponseWriter, _ *http.Request) { say(w, map[string]any{"keys": []any{public.Marshal()}}) })
	metadata := func(w http.ResponseWriter, _ *http.Request) {
		say(w, map[string]any{
			"issuer": p.URL, "jwks_uri": p.URL + "/jwks", "authorization_endpoint": p.URL + "/authorize", "token_endpoint": p.URL + "/token",
			"response_types_supported": []string{"code"}, "grant_types_supported": []string{"authorization_code"},
			"code_challenge_methods_supported": []string{"S256"}, "token_endpoint_auth_methods_supported": []string{"none"},
			"subject_types_supported": []string{"public"}, "id_token_signing_alg_values_supported": []string{"ES256"},
		})
	}
	mux.HandleFunc("GET /.well-known/oauth-authorization-server", metadata)
	mux.HandleFunc("GET /.well-known/openid-configuration", metadata)
	mux.HandleFunc("GET /authorize", func(w http.ResponseWriter, r *http.Request) {
		code, asked := rand.Text(), r.URL.Query()
		p.mu.Lock()
		p.codes[code] = asked
		p.mu.Unlock()
		back := url.Values{"code": {code}, "state": asked["state"]}
		http.Redirect(w, r, asked.Get("redirect_uri")+"?"+back.Encode(), http.StatusFound)
	})
	mux.HandleFunc("POST /token", func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		asked := p.codes[r.PostFormValue("code")]
		p.mu.Unlock()
		scopes := slices.DeleteFunc(strings.Fields(asked.Get("scope")), func(s string) bool { return s == p.denied })
		say(w, map[string]any{
			"id_token":     p.signClaims(t, jwt.MapClaims{"aud": asked.Get("client_id"), "nonce": asked.Get("nonce"), "sub": "ann"}, "support"),
			"access_token": p.Sign(t, asked.Get("resource"), asked.Get("client_id"), scopes), "token_type": "Bearer", "expires_in": 3600, "scope": strings.Join(scopes, " "),
		})
	})
	p.Server = clustertest.NewServer(mux)
	t.Cleanup(p.Close)
	return p
}
