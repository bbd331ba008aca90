package e2e

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/oauthtest"
)

// A tokenWatch is a proxy in front of a provider. It counts the refresh tokens that arrive.
type tokenWatch struct {
	proxy       httputil.ReverseProxy
	spoil       atomic.Bool // replace refresh tokens with an unknown token
	revocations atomic.Int64

	mu                sync.Mutex
	seen              map[string]bool
	refreshes, reuses int
}

func watchTokens(t *testing.T, addr string) (*tokenWatch, string) {
	return serveAt(t, func(string) *tokenWatch {
		return &tokenWatch{seen: make(map[string]bool), proxy: httputil.ReverseProxy{ErrorLog: silently, Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", addr
			r.Out = r.Out.WithContext(context.WithoutCancel(r.Out.Context())) // a provider finishes what it has received
		}}}
	})
}

func (w *tokenWatch) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // the provider rejects a broken body
	r.Body = io.NopCloser(bytes.NewReader(body))
	if form, _ := url.ParseQuery(string(body)); form.Get("grant_type") == "refresh_token" {
		w.mu.Lock()
		if w.refreshes++; w.seen[form.Get("refresh_token")] {
			w.reuses++
		}
		w.seen[form.Get("refresh_token")] = true
		w.mu.Unlock()
		if w.spoil.Load() {
			token := form.Get("refresh_token")
			r.Body = io.NopCloser(strings.NewReader(strings.Replace(string(body), token, strings.Repeat("x", len(token)), 1)))
		}
	} else if form.Has("token_type_hint") {
		w.revocations.Add(1)
	}
	w.proxy.ServeHTTP(out, r)
}

func (w *tokenWatch) counts() (refreshes, reuses int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.refreshes, w.reuses
}

// introspect returns a function that asks a provider whose token it has received (RFC 7662).
func introspect(endpoint string) func(string) (string, string) {
	return func(token string) (user, scope string) {
		res, err := http.PostForm(endpoint, url.Values{"token": {token}, "client_id": {"server"}})
		if err != nil {
			return "", ""
		}
		defer res.Body.Close()
		var about struct{ Sub, Scope string }
		_ = json.NewDecoder(res.Body).Decode(&about) // an inactive token has neither field
		return about.Sub, about.Scope
	}
}

// signInFile returns the path of a file in test/signin, and skips the test unless make sign-in runs it.
func signInFile(t *testing.T, parts ...string) string {
	t.Helper()
	if os.Getenv("SIGN_IN") == "" {
		t.Skip("needs the programs that make sign-in installs")
	}
	path, err := filepath.Abs(filepath.Join(append([]string{"../signin"}, parts...)...))
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// TestLoginsAreRefreshedOnce is the short version of the next two tests.
func TestLoginsAreRefreshedOnce(t *testing.T) {
	t.Parallel()
	inner := httptest.NewUnstartedServer(nil)
	watch, issuer := watchTokens(t, inner.Listener.Addr().String())
	p := oauthtest.NewProvider(issuer, 2*time.Second)
	inner.Config.Handler = p
	inner.Start()
	t.Cleanup(inner.Close)
	refreshUnderFaults(t, watch, issuer, p.Verify, 6, 0)
}

func TestLoginsAtTheOfficialOIDCProvider(t *testing.T) {
	script, addr := signInFile(t, "provider.mjs"), freePorts(t, 1)[0]
	watch, issuer := watchTokens(t, addr)
	startProgram(t, "oidc-provider", t.TempDir(), nodeBinary(t), script, issuer, portOf(addr), "5")
	awaitListener(t, addr)
	refreshUnderFaults(t, watch, issuer, introspect("http://server:server@"+addr+"/token/introspection"), 50, signInTime(t))
}

// TestLoginsAtHydra needs HYDRA, the path of the program; see test/signin/README.md.
func TestLoginsAtHydra(t *testing.T) {
	program, addrs := os.Getenv("HYDRA"), freePorts(t, 2)
	if program == "" {
		t.Skip("HYDRA is not set")
	}
	watch, issuer := watchTokens(t, addrs[0])
	_, pages := serveAt(t, func(string) http.HandlerFunc { return hydraPages("http://" + addrs[1]) })
	dir := t.TempDir()
	startProgram(t, "hydra", dir, "/usr/bin/env", "DSN=memory", "LOG_LEVEL=error", "TTL_ACCESS_TOKEN=5s", "OAUTH2_HASHERS_PBKDF2_ITERATIONS=1",
		"SERVE_PUBLIC_HOST=127.0.0.1", "SERVE_PUBLIC_PORT="+portOf(addrs[0]), "SERVE_ADMIN_HOST=127.0.0.1", "SERVE_ADMIN_PORT="+portOf(addrs[1]),
		"URLS_SELF_ISSUER="+issuer, "URLS_LOGIN="+pages+"/login", "URLS_CONSENT="+pages+"/consent", "SECRETS_SYSTEM="+plantedWord()+plantedWord(),
		"OIDC_DYNAMIC_CLIENT_REGISTRATION_ENABLED=true", "WEBFINGER_OIDC_DISCOVERY_CLIENT_REGISTRATION_URL="+issuer+"/oauth2/register",
		program, "serve", "all", "--dev", "--sqa-opt-out")
	eventually(t, "Hydra has made its keys", func() bool {
		res, err := http.Get(issuer + "/.well-known/openid-configuration")
		return err == nil && res.Body.Close() == nil && res.StatusCode == http.StatusOK
	})
	// Hydra's in-memory database fails concurrent requests, sometimes after it has spent their token.
	var database sync.Mutex
	watch.proxy.Transport = serialTransport{&database}
	verify := introspect("http://" + addrs[1] + "/admin/oauth2/introspect")
	refreshUnderFaults(t, watch, issuer, func(token string) (user, scope string) {
		database.Lock()
		defer database.Unlock()
		return verify(token)
	}, 50, signInTime(t))
}

// A serialTransport sends one request at a time.
type serialTransport struct{ *sync.Mutex }

func (s serialTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	s.Lock()
	defer s.Unlock()
	return direct.RoundTrip(r)
}

// hydraPages is the login form and the consent step that Hydra leaves to its operator.
func hydraPages(admin string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		step := r.URL.Path[1:]
		if step == "login" && r.Method == http.MethodGet {
			fmt.Fprintf(w, `<form method="post" action="%s"></form>`, r.URL)
			return
		}
		body := `{"grant_scope":["read","offline_access"]}`
		if step == "login" {
			body = fmt.Sprintf(`{"subject":%q}`, r.PostFormValue("login"))
		}
		accept, _ := http.NewRequestWithContext(r.Context(), http.MethodPut, admin+"/admin/oauth2/auth/requests/"+step+"/accept?"+r.URL.RawQuery, strings.NewReader(body))
		res, err := http.DefaultClient.Do(accept)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		defer res.Body.Close()
		var next map[string]string
		_ = json.NewDecoder(res.Body).Decode(&next) // an error has no redirect
		http.Redirect(w, r, next["redirect_to"], http.StatusSeeOther)
	}
}

func signInTime(t *testing.T) time.Duration {
	d, err := time.ParseDuration(cmp.Or(os.Getenv("SIGN_IN_TIME"), "5m"))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// A loginLoad is users who keep calling through all nodes.
type loginLoad struct {
	mu      sync.Mutex
	served  map[string]int // calls that returned the user's own name
	lost    map[string]bool
	failed  int
	example string // of a failure
}

func (l *loginLoad) run(ctx context.Context, t *testing.T, u *user) {
	for tick := time.Tick(150 * time.Millisecond); ctx.Err() == nil; <-tick {
		got := u.call(ctx, "crm", "announce")
		l.mu.Lock()
		switch {
		case strings.Contains(got, `"text":"`+u.name+`"`):
			l.served[u.name]++
		case strings.Contains(got, "/connections/crm"):
			l.lost[u.name], l.example = true, got
		case strings.Contains(got, `"text":"user`), strings.HasPrefix(got, "401"):
			t.Errorf("%s got %s", u.name, got)
		case ctx.Err() == nil:
			l.failed, l.example = l.failed+1, got
		}
		l.mu.Unlock()
	}
}

// settle waits until each user has been served again or has lost the login.
func (l *loginLoad) settle(t *testing.T, users []*user) {
	t.Helper()
	l.mu.Lock()
	before := maps.Clone(l.served)
	l.mu.Unlock()
	for _, u := range users {
		ctx, cancel := context.WithTimeout(t.Context(), 2*patience) // a takeover takes 40 s
		for done := false; !done && ctx.Err() == nil; <-time.After(20 * time.Millisecond) {
			l.mu.Lock()
			done = l.served[u.name] > before[u.name] || l.lost[u.name]
			l.mu.Unlock()
		}
		if ctx.Err() != nil {
			t.Fatalf("%s is not served: %s", u.name, u.call(t.Context(), "crm", "whoami"))
		}
		cancel()
	}
}

// refreshUnderFaults has n users call a server with short-lived tokens, in three phases: without
// faults, with rolling restarts, and with kills and partitions. Each phase lasts at least d.
func refreshUnderFaults(t *testing.T, watch *tokenWatch, issuer string, verify func(string) (string, string), n int, d time.Duration) {
	c := newLoginCluster(t)
	c.Separable()
	c.StartAll()
	server, address := serveAt(t, func(address string) *oauthtest.Server {
		return oauthtest.NewServer(address, issuer, verify, oauthtest.Streamable(false))
	})
	c.addWithLogin("crm", address+"/mcp")
	var users []*user
	var updates []*atomic.Int64
	for i := range n {
		u := c.user(fmt.Sprint("user", i))
		u.connect("crm")
		_, heard := u.subscribe(t, "crm", legacyEra)
		users, updates = append(users, u), append(updates, heard)
	}
	load := &loginLoad{served: make(map[string]int), lost: make(map[string]bool)}
	ctx, stop := context.WithCancel(t.Context())
	var calling sync.WaitGroup
	defer calling.Wait()
	defer stop()
	for _, u := range users {
		calling.Go(func() { load.run(ctx, t, u) })
	}
	phase := func(name string, least int, fault func(round int)) (lost, reuses int) {
		rounds := 0
		for began := time.Now(); rounds < least || time.Since(began) < d; rounds++ {
			fault(rounds)
			before, _ := watch.counts()
			eventually(t, "more refreshes", func() bool { now, _ := watch.counts(); return now >= before+n/2 })
			load.settle(t, users)
		}
		refreshes, reuses := watch.counts()
		load.mu.Lock()
		defer load.mu.Unlock()
		served := 0
		for _, calls := range load.served {
			served += calls
		}
		t.Logf("after %d rounds of %s: %d calls served, %d failed, %d refreshes, %d tokens sent twice, %d of %d logins lost; last failure: %.300s",
			rounds, name, served, load.failed, refreshes, reuses, len(load.lost), n, load.example)
		return len(load.lost), reuses
	}

	if lost, reuses := phase("no faults", 2, func(int) {}); lost+reuses > 0 {
		t.Fatal("without faults, no token may be sent twice and no login lost")
	}
	for i, heard := range updates {
		eventually(t, users[i].name+" gets notifications", func() bool { return heard.Load() > 0 })
	}
	if lost, reuses := phase("restarts", 3, func(round int) { c.again(round % 3) }); lost+reuses > 0 {
		t.Fatal("in a rolling restart, no token may be sent twice and no login lost")
	}
	lost, reuses := phase("kills and partitions", 2, func(round int) {
		i := (c.Leader() + round/2%2) % 3
		if round%2 == 0 {
			c.Restart(i)
		} else {
			heal := c.Cut(i)
			eventually(t, "the other nodes miss the isolated node", func() bool { return c.seesAsUnreachable((i+1)%3, i) })
			heal()
		}
		c.Ready(i)
	})
	if lost > reuses || server.SharedSessions.Load() > 0 {
		t.Errorf("%d logins were lost, but only %d refreshes were interrupted; %d requests used another user's session", lost, reuses, server.SharedSessions.Load())
	}
}

// TestLoginsSurviveTroubleDuringARefresh holds or fails single refreshes at the provider.
func TestLoginsSurviveTroubleDuringARefresh(t *testing.T) {
	t.Parallel()
	c, p := newLoginCluster(t), startProvider(t, time.Second)
	c.Separable()
	c.StartAll()
	_, address := p.protect(t, oauthtest.Streamable(true))
	c.must("upstreams", "add", "crm", address, "--login", "personal", "--wait", "0")
	alice := c.user("alice")
	alice.connect("crm")
	// hold returns once the provider has rotated Alice's token for node i. That node gets the
	// response after release is called.
	hold := func(i int) (release func()) {
		var rotated atomic.Bool
		released := make(chan struct{})
		p.Intercept(func(w http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
			p.Intercept(nil)
			next(w, r) // the response stays in the buffer
			rotated.Store(true)
			<-released
		})
		at := &user{c: &loginCluster{Cluster: c.Cluster, url: "http://" + c.nodes[i].mcp, transport: direct}, token: alice.token}
		eventually(t, "a refresh", func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			defer cancel()
			at.call(ctx, "crm", "whoami")
			return rotated.Load()
		})
		release = sync.OnceFunc(func() { close(released) })
		t.Cleanup(release)
		return release
	}
	stillConnected := func(after string) {
		t.Helper()
		alice.settles(t, "crm", `"text":"alice"`)
		if counts := p.Counts(); counts.Reuses > 0 || counts.Logins != 1 {
			t.Fatalf("after %s: %+v", after, counts)
		}
	}

	for status, body := range map[int]string{503: `{"error":"invalid_grant"}`, 200: "<html>maintenance</html>"} {
		p.Intercept(func(w http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) {
			w.WriteHeader(status)
			fmt.Fprint(w, body)
		})
		eventually(t, "a failed refresh", func() bool {
			return strings.Contains(alice.call(t.Context(), "crm", "whoami"), fmt.Sprint("HTTP ", status))
		})
		c.says(0, "connections ls", "retrying")
	}
	p.Intercept(nil)
	stillConnected("an outage of the provider")

	release := hold(0)
	heal := c.Cut(0)
	release()
	eventually(t, "n2 misses n1", func() bool { return c.seesAsUnreachable(1, 0) })
	heal()
	stillConnected("a partition")

	release = hold(1)
	var stopping sync.WaitGroup
	stopping.Go(c.nodes[1].Stop)
	eventually(t, "n2 closes its port", func() bool {
		nc, err := net.Dial("tcp", c.nodes[1].mcp)
		return err != nil || nc.Close() != nil
	})
	release()
	stopping.Wait()
	c.Start(1)
	c.Ready(1)
	stillConnected("a restart")

	release = hold(2)
	alice.cli().says(0, "upstreams logout crm", "disconnected")
	release()
	eventually(t, "the late tokens are revoked too", func() bool { return p.Counts().Revocations == 2 })
	alice.settles(t, "crm", "is not connected")

	alice.connect("crm")
	hold(0)
	c.Restart(0) // the only copy of the new token is lost
	alice.settles(t, "crm", "needs a new login")

	alice.connect("crm")
	p.ForgetClients()
	alice.settles(t, "crm", "needs a new login")
	alice.connect("crm") // registers a new client
	alice.wants(t, "crm", "")
	c.says(0, "upstreams set crm --login personal --unset login --wait 0 --yes", "all accounts were disconnected")
	if n := p.Counts().Registrations; n != 3 {
		t.Errorf("%d clients were registered, want 3", n)
	}
}
