package oauthtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// openID holds the state with which a Provider is also an identity provider.
type openID struct {
	key    *ecdsa.PrivateKey
	groups map[string][]string // by user
	edit   func(kind string, claims jwt.MapClaims)

	idLifetime    time.Duration
	noIDAtRefresh bool
}

// Kinds of claims that EditClaims can change.
const (
	IDToken  = "id_token"
	UserInfo = "userinfo"
	IDJAG    = "id-jag"
)

func (p *Provider) serveOpenID(mux *http.ServeMux) {
	p.key, _ = ecdsa.GenerateKey(elliptic.P256(), rand.Reader) // never fails
	p.groups, p.idLifetime = make(map[string][]string), time.Hour
	mux.HandleFunc("GET /.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		Respond(w, http.StatusOK, map[string]any{
			"issuer": p.url, "authorization_endpoint": p.url + "/authorize", "token_endpoint": p.url + "/token", "revocation_endpoint": p.url + "/revoke",
			"jwks_uri": p.url + "/keys", "userinfo_endpoint": p.url + "/userinfo", "scopes_supported": []string{"openid", "profile", "email", "offline_access"},
		})
	})
	mux.HandleFunc("GET /keys", func(w http.ResponseWriter, _ *http.Request) {
		point, _ := p.key.PublicKey.Bytes() // the key is valid
		x, y := base64.RawURLEncoding.EncodeToString(point[1:33]), base64.RawURLEncoding.EncodeToString(point[33:])
		Respond(w, http.StatusOK, map[string]any{"keys": []any{map[string]string{"kty": "EC", "crv": "P-256", "kid": "k", "x": x, "y": y}}})
	})
	mux.HandleFunc("GET /userinfo", func(w http.ResponseWriter, r *http.Request) {
		user, _ := p.Verify(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
		if user == "" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		p.locked(func() { Respond(w, http.StatusOK, p.claims(UserInfo, user, jwt.MapClaims{})) })
	})
}

// Subject returns the sub claim of a user. Like the subjects of hosted providers, it reveals no name.
// The name is in the claim preferred_username.
func Subject(user string) string {
	sum := sha256.Sum256([]byte(user))
	return hex.EncodeToString(sum[:12])
}

// SetGroups replaces the groups of a user.
func (p *Provider) SetGroups(user string, groups ...string) {
	p.locked(func() { p.groups[user] = groups })
}

// EditClaims passes the claims of all later ID tokens, ID-JAGs and userinfo responses to f.
func (p *Provider) EditClaims(f func(kind string, claims jwt.MapClaims)) {
	p.locked(func() { p.edit = f })
}

// Sign returns a JWT with the Provider's signature.
func (p *Provider) Sign(claims jwt.MapClaims) string { return p.SignAs("JWT", claims) }

// SignAs is like Sign, with the given typ header.
func (p *Provider) SignAs(typ string, claims jwt.MapClaims) string {
	token := jwt.NewWithClaims(jwt.SigningMethodES256, claims)
	token.Header["kid"], token.Header["typ"] = "k", typ
	text, _ := token.SignedString(p.key) // the key is valid
	return text
}

func (p *Provider) claims(kind, user string, claims jwt.MapClaims) jwt.MapClaims {
	claims["sub"], claims["preferred_username"] = Subject(user), user
	if claims["groups"] = append([]string{}, p.groups[user]...); p.edit != nil {
		p.edit(kind, claims)
	}
	return claims
}

func (p *Provider) idToken(g *grant) string {
	text := p.Sign(p.claims(IDToken, g.user, jwt.MapClaims{"iss": p.url, "aud": g.client, "nonce": g.nonce, "exp": time.Now().Add(p.idLifetime).Unix()}))
	p.idTokens[text] = g
	return text
}

// IssueIDToken returns an ID token for a user and a client, without a sign-in.
func (p *Provider) IssueIDToken(user, client string) (text string) {
	p.locked(func() { text = p.idToken(&grant{user: user, client: client}) })
	return text
}

// SetIDTokens sets the lifetime of future ID tokens, and whether a refresh returns one.
func (p *Provider) SetIDTokens(lifetime time.Duration, atRefresh bool) {
	p.locked(func() { p.idLifetime, p.noIDAtRefresh = lifetime, !atRefresh })
}

// exchange handles RFC 8693 and on-behalf-of requests. Verify reports the audience as a scope of the
// new token.
func (p *Provider) exchange(w http.ResponseWriter, form url.Values) {
	subject, ok := p.access[form.Get("subject_token")+form.Get("assertion")]
	if !ok || subject.revoked || time.Now().After(subject.expires) {
		Respond(w, http.StatusBadRequest, map[string]any{"error": "invalid_grant"})
		return
	}
	p.counts.Exchanges++
	access := SecretPrefix + rand.Text()
	p.access[access] = accessToken{&grant{user: subject.user, scope: strings.TrimSpace(form.Get("audience") + " " + form.Get("scope"))}, time.Now().Add(p.lifetime)}
	Respond(w, http.StatusOK, map[string]any{"access_token": access, "token_type": "Bearer", "expires_in": p.lifetime.Seconds()})
}
