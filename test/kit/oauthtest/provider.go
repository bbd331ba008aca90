// Package oauthtest provides an OAuth provider and a protected MCP server for tests. Create them with
// [NewProvider] and [NewServer], and serve each at the URL that it was given.
package oauthtest

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"
)

const (
	// SecretPrefix starts every token and secret of a Provider, so that tests can search for leaks.
	SecretPrefix = "planted0"

	// UserParam is the parameter that a test adds to an authorization request to log in as a user.
	UserParam = "test_user"
)

// A Provider is a strict authorization server with dynamic client registration. It rotates refresh
// tokens, and revokes a grant if it receives one of its refresh tokens twice. It is also an OpenID
// provider, exchanges tokens, and issues and redeems ID-JAGs.
type Provider struct {
	http.Handler
	url string

	// OnRefresh, if set before the first request, is called for each refresh token of a known grant.
	OnRefresh func(user, token string)

	mu        sync.Mutex
	lifetime  time.Duration
	intercept func(w http.ResponseWriter, r *http.Request, next http.HandlerFunc)
	clients   map[string]string // secrets by client ID
	codes     map[string]url.Values
	access    map[string]accessToken
	refresh   map[string]*grant // including spent tokens
	counts    Counts
	openID
	enterprise
}

// Counts holds the number of requests that a Provider has accepted.
type Counts struct {
	Registrations, Logins, Refreshes, Revocations, Exchanges int

	IDJAGs, Redemptions int // ID-JAGs that were issued, and that were accepted

	Reuses int // refresh tokens that were already spent
}

type grant struct {
	user, client, scope string
	nonce               string
	current             string // the refresh token that is not spent
	revoked             bool
}

type accessToken struct {
	*grant
	expires time.Time
}

// NewProvider returns a Provider with the issuer URL address, whose access tokens last for lifetime.
func NewProvider(address string, lifetime time.Duration) *Provider {
	p := &Provider{
		url: address, lifetime: lifetime, clients: make(map[string]string), codes: make(map[string]url.Values),
		access: make(map[string]accessToken), refresh: make(map[string]*grant), idTokens: make(map[string]*grant),
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /.well-known/oauth-authorization-server", p.metadata)
	mux.HandleFunc("POST /register", p.register)
	mux.HandleFunc("GET /authorize", p.authorize)
	mux.HandleFunc("POST /revoke", p.revoke)
	mux.HandleFunc("POST /token", func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		intercept := p.intercept
		p.mu.Unlock()
		if _ = r.ParseForm(); intercept != nil { // an invalid form is rejected below
			intercept(w, r, p.token)
		} else {
			p.token(w, r)
		}
	})
	p.serveOpenID(mux)
	p.Handler = mux
	return p
}

func (p *Provider) locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

// Counts returns the current counts.
func (p *Provider) Counts() (c Counts) {
	p.locked(func() { c = p.counts })
	return c
}

// SetLifetime changes the lifetime of future access tokens.
func (p *Provider) SetLifetime(d time.Duration) { p.locked(func() { p.lifetime = d }) }

// Intercept passes token requests to f, which can call next to get the usual response. A nil f ends
// the interception.
func (p *Provider) Intercept(f func(w http.ResponseWriter, r *http.Request, next http.HandlerFunc)) {
	p.locked(func() { p.intercept = f })
}

// SetClient adds a client, or replaces its secret.
func (p *Provider) SetClient(id, secret string) { p.locked(func() { p.clients[id] = secret }) }

// ForgetClients removes all clients.
func (p *Provider) ForgetClients() { p.locked(func() { clear(p.clients) }) }

// RevokeUser revokes all grants of a user.
func (p *Provider) RevokeUser(user string) {
	p.locked(func() {
		for _, g := range p.refresh {
			g.revoked = g.revoked || g.user == user
		}
		for _, g := range p.idTokens {
			g.revoked = g.revoked || g.user == user
		}
	})
}

// Verify returns the user and scopes of a valid access token, and "" for any other token.
func (p *Provider) Verify(token string) (user, scope string) {
	p.locked(func() {
		if t, ok := p.access[token]; ok && !t.revoked && time.Now().Before(t.expires) {
			user, scope = t.user, t.scope
		}
	})
	return user, scope
}

// Authorize returns the URL to which the provider redirects user from the authorization request at
// address.
func (p *Provider) Authorize(address, user string) (*url.URL, error) {
	request, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	q := request.Query()
	q.Set(UserParam, user)
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, ok := p.clients[q.Get("client_id")]; !ok || user == "" || q.Get("code_challenge_method") != "S256" {
		return nil, fmt.Errorf("invalid authorization request: %s", address)
	}
	code := SecretPrefix + rand.Text()
	p.codes[code] = q
	return url.Parse(q.Get("redirect_uri") + "?" + url.Values{"code": {code}, "state": q["state"], "iss": {p.url}}.Encode())
}

// Respond writes a JSON response.
func Respond(w http.ResponseWriter, status int, v map[string]any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // fails only if the client is gone
}

func (p *Provider) metadata(w http.ResponseWriter, _ *http.Request) {
	Respond(w, http.StatusOK, map[string]any{
		"issuer": p.url, "authorization_endpoint": p.url + "/authorize", "token_endpoint": p.url + "/token",
		"registration_endpoint": p.url + "/register", "revocation_endpoint": p.url + "/revoke",
		"code_challenge_methods_supported": []string{"S256"}, "authorization_response_iss_parameter_supported": true,
	})
}

func (p *Provider) register(w http.ResponseWriter, _ *http.Request) {
	id, secret := rand.Text(), SecretPrefix+rand.Text()
	p.locked(func() {
		p.clients[id] = secret
		p.counts.Registrations++
	})
	Respond(w, http.StatusCreated, map[string]any{"client_id": id, "client_secret": secret})
}

func (p *Provider) authorize(w http.ResponseWriter, r *http.Request) {
	to, err := p.Authorize(r.URL.String(), r.FormValue(UserParam))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	http.Redirect(w, r, to.String(), http.StatusFound)
}

func (p *Provider) token(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	client, secret, basic := r.BasicAuth()
	idJAG := p.idJAGHandler(r.PostForm)
	if !basic && idJAG != nil { // both official SDKs post the secret
		client, secret = r.PostFormValue("client_id"), r.PostFormValue("client_secret")
	}
	if known, ok := p.clients[client]; !ok || known != secret {
		Respond(w, http.StatusUnauthorized, map[string]any{"error": "invalid_client"})
		return
	}
	if idJAG != nil {
		idJAG(w, client, r.PostForm)
		return
	}
	if strings.HasPrefix(r.PostFormValue("grant_type"), "urn:") {
		p.exchange(w, r.PostForm)
		return
	}
	g := p.redeem(r.PostForm)
	if g == nil || g.revoked || g.client != client {
		Respond(w, http.StatusBadRequest, map[string]any{"error": "invalid_grant"})
		return
	}
	access := SecretPrefix + rand.Text()
	g.current = SecretPrefix + rand.Text()
	p.access[access], p.refresh[g.current] = accessToken{g, time.Now().Add(p.lifetime)}, g
	response := map[string]any{"access_token": access, "refresh_token": g.current, "token_type": "Bearer", "expires_in": p.lifetime.Seconds()}
	if strings.HasPrefix(g.scope, "openid") && (!p.noIDAtRefresh || !r.PostForm.Has("refresh_token")) {
		response["id_token"] = p.idToken(g)
	}
	Respond(w, http.StatusOK, response)
}

// redeem spends a code or a refresh token, and returns its grant or nil.
func (p *Provider) redeem(form url.Values) *grant {
	if token := form.Get("refresh_token"); token != "" {
		g := p.refresh[token]
		if g != nil && p.OnRefresh != nil {
			p.OnRefresh(g.user, token)
		}
		if p.counts.Refreshes++; g != nil && g.current != token {
			g.revoked = true
			p.counts.Reuses++
		}
		return g
	}
	request := p.codes[form.Get("code")]
	delete(p.codes, form.Get("code"))
	challenge := sha256.Sum256([]byte(form.Get("code_verifier")))
	if request.Get("code_challenge") != base64.RawURLEncoding.EncodeToString(challenge[:]) ||
		request.Get("redirect_uri") != form.Get("redirect_uri") || request.Get("resource") != form.Get("resource") {
		return nil
	}
	p.counts.Logins++
	return &grant{user: request.Get(UserParam), client: request.Get("client_id"), nonce: request.Get("nonce"), scope: strings.Join(request["scope"], " ")}
}

func (p *Provider) revoke(_ http.ResponseWriter, r *http.Request) {
	token := r.PostFormValue("token")
	p.locked(func() {
		if g := p.refresh[token]; g != nil {
			g.revoked = true
			p.counts.Revocations++
		}
	})
}
