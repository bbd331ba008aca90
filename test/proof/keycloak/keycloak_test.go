package keycloak

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/golang-jwt/jwt/v5"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

const callback = "/connections/-/callback"

func TestKeycloak(t *testing.T) {
	server := startKeycloak(t)
	for name, test := range map[string]func(*realm, *logintest.SignInCluster){"sign-in": testSignIn, "key and roles": testKeyAndRoles, "JWTs": testJWTs} {
		t.Run(name, func(t *testing.T) { test(newRealm(t, server), logintest.NewSignInCluster(t)) })
	}
}

// A gateway is a cluster whose users sign in at a realm.
type gateway struct {
	*logintest.SignInCluster
	realm  *realm
	client string // the resource of the gateway's client
	editor *logintest.OAuthClient
}

func testSignIn(r *realm, c *logintest.SignInCluster) {
	_, console := fakes.ServeAt(r.t, func(string) http.Handler {
		return &httputil.ReverseProxy{Transport: goclient.Direct, Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(&url.URL{Scheme: "http", Host: c.Nodes[0].Admin}) // also replaces Host
			p.SetXForwarded()
		}}
	})
	g := gateway{SignInCluster: c, realm: r, client: r.addClient("web", c.URL+callback, console+"/console/callback")}
	r.addGroupsMapper(g.client)
	r.addMCPScope(c.URL)
	c.StartWith(r.issuer, append(r.jwtSettings(c.URL), "access.mode=enforce", "auth.sign_in.check_interval=1s", "mcp.trusted_proxies=127.0.0.1")...)
	c.AddOpen("wiki")
	g.editor = c.RegisterClient("Editor")
	for _, step := range []func(*testing.T){g.checkSubgroups, g.checkExchange, g.checkLogins, g.checkSignIns, g.checkAgent, g.checkLastGroup} {
		step(r.t)
	}
	r.addUser("root", "/platform/admins")
	root := c.UserWith("root", "")
	page := follow(r.t, root, console)(root.Open(console+"/console/login/corp", nil))
	q, _ := http.NewRequestWithContext(r.t.Context(), http.MethodPost, console+"/console/signin", strings.NewReader(`{"code":"`+strings.TrimPrefix(page.URL.Fragment, "code=")+`"}`))
	q.Header = http.Header{"Content-Type": {"application/json"}, "Origin": {console}}
	res, err := root.Browser.Do(q)
	defer must(r.t, res, err).Body.Close()
	if res.StatusCode != http.StatusOK {
		r.t.Errorf("the console's sign-in behind a proxy: %s", res.Status)
	}
}

// follow returns a function that enters u's password until the browser is back at origin.
func follow(t *testing.T, u *logintest.User, origin string) func(logintest.Page, error) logintest.Page {
	return func(p logintest.Page, err error) logintest.Page {
		t.Helper()
		for i := 0; err == nil && !strings.HasPrefix(p.URL.String(), origin); i++ {
			if i == 3 {
				t.Fatalf("the browser stays at %s: %s", p.URL, logintest.VisibleText(p.Text))
			}
			p, err = u.Submit(p, "username", u.Name, "password", password)
		}
		return must(t, p, err)
	}
}

func (g gateway) signIn(name string, groups ...string) *logintest.SignedIn {
	g.realm.addUser(name, groups...)
	return g.editor.SignIn(name)
}

func wantDenied(t *testing.T, u *logintest.User) {
	t.Helper()
	if got := u.Call(t.Context(), "wiki", "whoami"); !strings.HasPrefix(got, "403 ") && !strings.HasPrefix(got, "404 ") {
		t.Errorf("%s is not denied: %s", u.Name, got)
	}
}

func (g gateway) checkSubgroups(t *testing.T) {
	g.MustAll("auth grant user group:corp#/engineering/...", "auth grant user group:corp#/contractors/...", "auth grant user group:corp#/sales",
		"auth grant admin group:corp#/platform/admins", "guardrails put outsiders --on server/wiki --who group:corp#/contractors --action block")
	g.signIn("ann", "/engineering/backend").Settles(t, "wiki", logintest.FromAnyone)
	g.signIn("dave", "/contractors/acme").Settles(t, "wiki", "outsiders")
	wantDenied(t, g.signIn("sam", "/sales/admins").User)
	if _, stderr, code := g.Run("auth", "grant", "user", "group:corp#/engineering/*"); code == 0 || !strings.Contains(stderr, "/engineering/...") {
		t.Errorf("a grant to a pattern: exit %d, %s", code, stderr)
	}
}

// protect starts an MCP server that publishes no scopes. latest holds the claims of the newest token.
func (g gateway) protect(t *testing.T) (address string, latest *atomic.Pointer[jwt.MapClaims]) {
	latest = new(atomic.Pointer[jwt.MapClaims])
	_, address = fakes.ServeAt(t, func(address string) http.HandlerFunc {
		server := oauthtest.NewServer(address, g.IDP, func(token string) (user, _ string) {
			claims := jwt.MapClaims{}
			_, _, _ = jwt.NewParser().ParseUnverified(token, claims) // an invalid token has no user
			latest.Store(&claims)
			user, _ = claims["preferred_username"].(string)
			return user, ""
		}, oauthtest.Streamable(true))
		return func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.URL.Path, "/.well-known/") {
				oauthtest.Respond(w, http.StatusOK, object{"resource": address, "authorization_servers": []string{g.IDP}})
			} else {
				server.ServeHTTP(w, r)
			}
		}
	})
	return address + "/mcp", latest
}

func (g gateway) checkExchange(t *testing.T) {
	address, latest := g.protect(t)
	g.realm.addClient("crm")
	g.Must("upstreams", "add", "crm", address, "--login", "exchange", "--audience", "crm", "--wait", "0")
	eve := g.signIn("eve", "/engineering")
	eve.Settles(t, "crm", "token exchange is not enabled")
	g.realm.setAttribute(g.client, "standard.token.exchange.enabled", "true")
	eve.Settles(t, "crm", "audience not available: crm")
	g.realm.addMapper(g.client, "oidc-audience-mapper", object{"included.client.audience": "crm"})
	eve.Settles(t, "crm", `"text":"eve"`)
	if audience := (*latest.Load())["aud"]; audience != "crm" {
		t.Errorf("the exchanged token is for %v", audience)
	}
	if _, stderr, code := g.Run("upstreams", "add", "new", address, "--login", "personal"); code == 0 || !strings.Contains(stderr, "Trusted Hosts") {
		t.Errorf("a dynamic registration: exit %d, %s", code, stderr)
	}
}

func (g gateway) checkLogins(t *testing.T) {
	client := g.realm.addClient("desk", g.URL+"/connections/one/callback", g.URL+"/connections/two/callback")
	g.realm.setAttribute(client, "access.token.lifespan", "5")
	lee := g.signIn("lee", "/engineering")
	press := func(alias, action string) {
		page, err := lee.Open(g.URL+"/connections/"+alias, nil)
		follow(t, lee.User, g.URL)(lee.Submit(must(t, page, err), "action", action))
	}
	var latest *atomic.Pointer[jwt.MapClaims]
	for _, alias := range []string{"one", "two"} {
		var address string
		address, latest = g.protect(t)
		g.Must("upstreams", "add", alias, address, "--login", "personal", "--client-id", "desk", "--client-secret-file", filepath.Join(g.Dir, "corp.secret"), "--wait", "0")
		press(alias, "connect")
		lee.Settles(t, alias, `"text":"lee"`)
		if scope, _ := (*latest.Load())["scope"].(string); !strings.Contains(scope, oauth.OfflineAccess) {
			t.Errorf("the login at %s has the scopes %q", alias, scope)
		}
	}
	press("one", "disconnect")
	for range 2 { // the first refresh can precede the removal
		before := (*latest.Load())["jti"]
		clustertest.Eventually(t, "a refresh of the other login", func() bool {
			return strings.Contains(lee.Call(t.Context(), "two", "whoami"), `"text":"lee"`) && (*latest.Load())["jti"] != before
		})
	}
	press("two", "disconnect")
	var sessions []object
	if g.realm.send(http.MethodGet, "users/"+g.realm.users["lee"]+"/offline-sessions/"+path.Base(client), nil, &sessions); len(sessions) > 0 {
		t.Errorf("offline sessions after the last disconnection: %v", sessions)
	}
}

// logs returns the logs of all nodes.
func (g gateway) logs() (text string) {
	for _, node := range g.Nodes {
		text += g.Must("logs", node.ID)
	}
	return text
}

func (g gateway) checkSignIns(t *testing.T) {
	g.realm.setRole(http.MethodDelete, g.realm.addUser("gina", "/engineering"), "default-roles-"+g.realm.name)
	g.editor.SignIn("gina").Settles(t, "wiki", logintest.FromAnyone)

	kim := g.signIn("kim", "/engineering")
	user := "users/" + g.realm.users["kim"]
	g.realm.send(http.MethodPut, user+"/reset-password", object{"type": "password", "value": "another"}, nil)
	g.realm.send(http.MethodPut, user+"/groups/"+g.realm.group("/contractors"), nil, nil)
	clustertest.Eventually(t, "a check after the password reset", func() bool {
		return kim.Refresh() == "ok" && strings.Contains(kim.Call(t.Context(), "wiki", "whoami"), "outsiders")
	})
	g.realm.send(http.MethodPut, user, object{"enabled": false}, nil)
	clustertest.Eventually(t, "the end of a disabled user's sign-in", func() bool { return kim.Refresh() == "invalid_grant" })
	for _, reason := range []string{"Offline tokens not allowed", "User disabled"} {
		if !strings.Contains(g.logs(), reason) {
			t.Errorf("no log has the reason %q", reason)
		}
	}
}

// discover returns the authorization servers and the scopes that a client without a token finds.
func discover(c *logintest.SignInCluster) (servers, scopes []string) {
	client := &http.Client{Transport: c.Transport}
	res, err := client.Post(c.URL+"/mcp", "application/json", strings.NewReader("{}"))
	_ = must(c.T, res, err).Body.Close()
	challenge := oauth.ChallengeOf(res.Header)
	var metadata struct {
		Servers []string `json:"authorization_servers"`
	}
	res, err = client.Get(challenge.Metadata)
	defer must(c.T, res, err).Body.Close()
	err = json.NewDecoder(res.Body).Decode(&metadata)
	return must(c.T, metadata.Servers, err), challenge.Scopes
}

func (g gateway) checkAgent(t *testing.T) {
	g.realm.send(http.MethodPut, g.realm.addClient("agent"), object{"serviceAccountsEnabled": true}, nil)
	g.MustAll("auth grant user client:corp#agent")
	servers, scopes := discover(g.SignInCluster)
	if !slices.Equal(servers, []string{g.URL, g.IDP}) {
		t.Fatalf("the authorization servers are %q", servers)
	}
	agent := clientcredentials.Config{ClientID: "agent", ClientSecret: "secret", TokenURL: servers[1] + "/protocol/openid-connect/token", Scopes: scopes}
	token, err := agent.Token(t.Context())
	g.UserWith("agent", must(t, token, err).AccessToken).Settles(t, "wiki", logintest.FromAnyone)
}

func (g gateway) checkLastGroup(t *testing.T) {
	for name, lightweight := range map[string]string{"erin": "true", "fay": "false"} {
		g.realm.setAttribute(g.client, "client.use.lightweight.access.token.enabled", lightweight)
		user := g.signIn(name, "/engineering")
		user.Settles(t, "wiki", logintest.FromAnyone)
		g.realm.send(http.MethodDelete, "users/"+g.realm.users[name]+"/groups/"+g.realm.group("/engineering"), nil, nil)
		clustertest.Eventually(t, name+" loses the last group", func() bool {
			return user.Refresh() == "ok" && !strings.Contains(user.Call(t.Context(), "wiki", "whoami"), logintest.FromAnyone)
		})
		g.AwaitApplied()
		wantDenied(t, user.User)
	}
}

// createKey runs the guide's commands, and returns the certificate as Keycloak stores it.
func createKey(c *logintest.SignInCluster) string {
	commands := regexp.MustCompile("openssl req [^`]*").FindString(clustertest.ReadRepoFile(c.T, "docs/guides/identity-providers.md"))
	procs.RunProgram(c.Cluster, nil, "/bin/sh", "-ec", `cd "$0"; exec 2>/dev/null; `+commands, c.Dir)
	text, err := os.ReadFile(filepath.Join(c.Dir, "corp.crt"))
	return regexp.MustCompile(`-----.*-----|\n`).ReplaceAllString(string(must(c.T, text, err)), "")
}

func testKeyAndRoles(r *realm, c *logintest.SignInCluster) {
	t, client := r.t, r.addClient("web", c.URL+callback)
	r.send(http.MethodPut, client, object{"clientAuthenticatorType": "client-jwt", "attributes": object{"jwt.credential.certificate": createKey(c)}}, nil)
	c.StartWithAssertion(r.issuer, "private_key_file="+filepath.Join(c.Dir, "corp.pem"),
		"access.mode=enforce", "auth.issuers.corp.claims.groups=realm_access.roles", "auth.issuers.corp.claims.other=department")
	c.AddOpen("wiki")
	c.MustAll("auth grant user issuer:corp", "guardrails put outsiders --on server/wiki --who group:corp#contractor --action block")
	r.send(http.MethodPost, "roles", object{"name": "contractor"}, nil)
	user := r.addUser("dave")
	r.setRole(http.MethodPost, user, "contractor")
	dave := c.RegisterClient("Editor").SignIn("dave")
	dave.Settles(t, "wiki", "outsiders")
	r.setRole(http.MethodDelete, user, "contractor")
	clustertest.Eventually(t, "the end of the role", func() bool {
		return dave.Refresh() == "ok" && strings.Contains(dave.Call(t.Context(), "wiki", "whoami"), logintest.FromAnyone)
	})
	c.Says(0, "users show dave@example.org", "claim department", "Add to ID token")
	if stdout, _, _ := c.Run("doctor"); !strings.Contains(stdout, "claim department") || strings.Contains(stdout, "claim realm_access") {
		t.Errorf("doctor does not name exactly the absent claim:\n%s", stdout)
	}
	createKey(c)
	if report := c.Doctor(); !strings.Contains(report, "algorithm RS256") {
		t.Errorf("with an unregistered key, doctor does not name the algorithm:\n%s", report)
	}
}

func testJWTs(r *realm, c *logintest.SignInCluster) {
	t := r.t
	r.addMCPScope(c.URL)
	c.Settings = append(r.jwtSettings(c.URL), "auth.public_url="+c.URL, "auth.issuers.corp.issuer="+r.issuer, "access.mode=enforce")
	c.StartNodes()
	c.AddOpen("wiki")
	c.MustAll("auth grant user issuer:corp")
	signIn := func(name string) *logintest.User { // as a new client that registers with the scopes of the challenge
		_, scopes := discover(c)
		var initial, registered object
		r.send(http.MethodPost, "clients-initial-access", object{"count": 1}, &initial)
		client := oauth2.Config{RedirectURL: "http://127.0.0.1:1/back", Scopes: scopes, Endpoint: oauth2.Endpoint{
			AuthURL: r.issuer + "/protocol/openid-connect/auth", TokenURL: r.issuer + "/protocol/openid-connect/token", AuthStyle: oauth2.AuthStyleInParams,
		}}
		metadata, _ := json.Marshal(oauth.ClientMetadata(client.RedirectURL, oauth.AuthNone, scopes))
		res, err := goclient.BearerClient(initial["token"].(string)).Post(r.issuer+"/clients-registrations/openid-connect", "application/json", strings.NewReader(string(metadata)))
		defer must(t, res, err).Body.Close()
		if text, _ := io.ReadAll(res.Body); json.Unmarshal(text, &registered) != nil || res.StatusCode != http.StatusCreated {
			t.Fatalf("the registration: %s", text)
		}
		client.ClientID = registered["client_id"].(string)
		r.addUser(name)
		u, verifier := c.UserWith(name, ""), oauth2.GenerateVerifier()
		back, err := u.Approve(client.AuthCodeURL("state", oauth2.S256ChallengeOption(verifier)))
		token, err := client.Exchange(t.Context(), must(t, back, err).Query().Get("code"), oauth2.VerifierOption(verifier))
		u.Token = must(t, token, err).AccessToken
		return u
	}
	signIn("early").Settles(t, "wiki", logintest.FromAnyone)
	c.MustAll("auth block judy@example.org")
	signIn("judy").Wants(t, "wiki", "you are blocked")
	clustertest.Eventually(t, "an alarm about the user without an address", func() bool {
		stdout, _, _ := c.Run("status")
		return strings.Contains(stdout, "has sent no address")
	})
}
