package authserver

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/oauth2"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

const (
	gateway  = "https://gw.example"
	callback = "http://127.0.0.1:4000/callback"
	verifier = "0123456789012345678901234567890123456789012"
)

var (
	corp = auth.Issuer{Name: "corp", Issuer: "https://id.example", Groups: "groups"}
	node = record.Principal{Issuer: record.NodeIssuer, Subject: "n1"}
)

// A world is one node with an identity provider and a registered client, in a synctest bubble.
type world struct {
	*Server
	*solo.Replica
	t         *testing.T
	issuer    auth.Issuer
	provider  *oauthtest.Provider
	clientID  string
	options   auth.Options
	exchanges []Exchange
	restored  atomic.Pointer[solo.Replica] // if set, it serves all reads

	alarms     sync.Map    // messages by name
	blocked    atomic.Bool // applies to every caller
	observing  sync.Mutex
	observed   []fsm.Observation
	elected    time.Time
	leaderless atomic.Bool
	web        atomic.Pointer[http.HandlerFunc] // if set, it gets the requests to all other servers

	blockedFormerID atomic.Pointer[string]
}

func (w *world) Propose(ctx context.Context, r raftnode.Request) (raftnode.Receipt, error) {
	if w.leaderless.Load() {
		return raftnode.Receipt{}, fault.New(fault.NoLeader, "no leader is known")
	}
	return w.Replica.Propose(ctx, r)
}

func (w *world) Read(ctx context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error) {
	if w.leaderless.Load() && o.Mode == raftnode.Linearizable {
		return nil, raftnode.ReadInfo{}, fault.New(fault.NoLeader, "no leader is known")
	}
	if restored := w.restored.Load(); restored != nil {
		return restored.Read(ctx, o)
	}
	return w.Replica.Read(ctx, o)
}

func (w *world) RoundTrip(r *http.Request) (*http.Response, error) {
	response := httptest.NewRecorder()
	if web := w.web.Load(); web != nil {
		(*web)(response, r)
	} else {
		w.serveProvider(response, r)
	}
	return response.Result(), r.Context().Err()
}

func (w *world) serveProvider(out http.ResponseWriter, r *http.Request) {
	base, _ := url.Parse(w.issuer.Issuer)
	http.StripPrefix(base.Path, w.provider).ServeHTTP(out, r)
}

// serveWeb passes the requests to all other servers to f, or to the provider again if f is nil.
func (w *world) serveWeb(f http.HandlerFunc) {
	if w.web.Store(&f); f == nil {
		w.web.Store(nil)
	}
}

func (w *world) IsBlocked(c *exchange.Caller) bool {
	former := w.blockedFormerID.Load()
	return w.blocked.Load() || c.Lockout(nil).Denies() || former != nil && slices.Contains(c.FormerIDs, *former)
}

func (w *world) Observe(o fsm.Observation) {
	w.observing.Lock()
	defer w.observing.Unlock()
	w.observed = append(w.observed, o)
}

// commitObserved commits what authentication has observed.
func (w *world) commitObserved() {
	w.observing.Lock()
	defer w.observing.Unlock()
	for _, o := range w.observed {
		w.Must(w.t, node, &fsm.ObserveUsers{Observations: []fsm.Observation{o}})
	}
	w.observed = nil
}

func (w *world) Raise(name, message string) { w.alarms.Store(name, message) }
func (w *world) Clear(name string)          { w.alarms.Delete(name) }

func (w *world) LeaderChanged() time.Time { return w.elected }

// authFakes completes a world as the dependencies of an auth.Auth on a node without peers.
type authFakes struct {
	*world
	auth.Peers
}

func (authFakes) Handle(uint16, peer.Handler)                 {}
func (authFakes) CheckClock() error                           { return nil }
func (authFakes) AwaitsRestore() error                        { return nil }
func (authFakes) Lockout(c *exchange.Caller) exchange.Lockout { return c.Lockout(nil) }
func (authFakes) Fresh() error                                { return nil }
func (authFakes) Scopes() []string                            { return nil }
func (authFakes) Flush(context.Context) error                 { return nil }
func (authFakes) NamesAddress(context.Context, string) bool   { return false }
func (authFakes) Admitted(*exchange.Caller)                   {}
func (authFakes) StartCheck(record.Principal, time.Duration)  {}
func (authFakes) Challenged(auth.Challenged)                  {}

func (f authFakes) SaveIdentity(ctx context.Context, id *auth.Identity, propose func(context.Context, fsm.Command) error) error {
	return f.accounts.SaveIdentity(ctx, id.Caller.Principal, id.Profile, id.Tokens, propose)
}

func (w *world) newAuth(o auth.Options) *auth.Auth {
	f := authFakes{world: w}
	a, err := auth.New(f, f, f, nil, nil, auth.Config{Options: o, Actor: node})
	w.check(err)
	return a
}

func inWorld(t *testing.T, issuer auth.Issuer, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		issuer.Login = auth.Login{ClientID: "gateway", Secret: "secret"}
		w := &world{t: t, Replica: solo.New(t), issuer: issuer, provider: oauthtest.NewProvider(issuer.Issuer, time.Hour)}
		w.provider.SetClient("gateway", "secret")
		key, err := seal.NewKey()
		w.check(err)
		root := seal.NewRing(key)
		ring, err := keyring.NewRing(root, record.LogTimeAt(time.Now()))
		w.check(err)
		w.Must(t, node, &fsm.PutKeyRing{Ring: ring})
		w.Must(t, node, &fsm.PutMember{Member: record.Member{Node: "n1", Disk: record.ID{1}, Process: record.ID{1}, PeerAddr: "n:1", Supports: fsm.MaxVersion}})
		settings := auth.SignIn{Issuers: []string{issuer.Name}, Scopes: []string{"write"}, RedirectURIs: []string{"https://chat.example/oauth/*"}, CIMD: true}
		if issuer.IDJAG {
			settings.Clients = []auth.SignInClient{{ID: "agent", Secret: "agent-secret"}, {ID: "public"}}
		}
		w.options = auth.Options{Issuers: []auth.Issuer{issuer}, PublicURL: gateway, Root: root, HTTP: &http.Client{Transport: w}, SignIn: settings}
		a := w.newAuth(w.options)
		accounts := useraccount.New(w, a.Keys(), a, w, nil, func(string, record.Principal, bool, string, bool) {}, useraccount.Config{Actor: node, Node: "n1", Process: record.ID{1}, PublicURL: gateway})
		w.Server = New(w, a, accounts, w, func(e *Exchange) { w.exchanges = append(w.exchanges, *e) }, Config{SignIn: settings, PublicURL: gateway, Actor: node})
		w.Watch(a.Changed)
		w.Watch(accounts.Changed)
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		running.Go(func() { _ = a.Run(ctx) })
		running.Go(func() { accounts.Run(ctx) })
		w.check(a.Keys().Ready(ctx))
		w.clientID = w.register(`{"client_name":"Editor","redirect_uris":["` + callback + `"]}`).ClientID
		test(t, w)
	})
}

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// A reply is the response of an endpoint.
type reply struct {
	status       int
	Error        string   `json:"error"`
	Description  string   `json:"error_description"`
	Access       string   `json:"access_token"`
	Refresh      string   `json:"refresh_token"`
	Seconds      int      `json:"expires_in"`
	Scope        string   `json:"scope"`
	ClientID     string   `json:"client_id"`
	ClientName   string   `json:"client_name"`
	RedirectURIs []string `json:"redirect_uris"`
}

func (w *world) post(path, contentType, body string) (r reply) {
	request, response := httptest.NewRequestWithContext(w.t.Context(), http.MethodPost, gateway+path, strings.NewReader(body)), httptest.NewRecorder()
	request.Header.Set("Content-Type", contentType)
	w.Serve(response, request, path, new(exchange.Request))
	if r.status = response.Code; json.Unmarshal(response.Body.Bytes(), &r) != nil || response.Header().Get("Cache-Control") != "no-store" {
		w.t.Errorf("%s: %v %s", path, response.Header(), response.Body)
	}
	return r
}

func (w *world) register(body string) reply { return w.post("/register", "application/json", body) }

// with returns a copy of base with the given names and values. An empty value removes the name.
func with(base url.Values, pairs ...string) string {
	form, _ := url.ParseQuery(base.Encode())
	for i := 0; i < len(pairs); i += 2 {
		if form.Set(pairs[i], pairs[i+1]); pairs[i+1] == "" {
			form.Del(pairs[i])
		}
	}
	return form.Encode()
}

func (w *world) form(path string, pairs ...string) reply {
	return w.post(path, "application/x-www-form-urlencoded", with(url.Values{"client_id": {w.clientID}}, pairs...))
}

func (w *world) redeem(code string, pairs ...string) reply {
	return w.form("/token", append([]string{"grant_type", "authorization_code", "code", code, "code_verifier", verifier, "redirect_uri", callback}, pairs...)...)
}

func (w *world) refresh(token string, pairs ...string) reply {
	return w.form("/token", append([]string{"grant_type", "refresh_token", "refresh_token", token}, pairs...)...)
}

// query returns a valid authorization request with the given changes.
func (w *world) query(pairs ...string) string {
	return with(url.Values{
		"client_id": {w.clientID}, "redirect_uri": {callback}, "response_type": {"code"}, "state": {"s"}, "resource": {gateway + "/mcp"},
		"code_challenge": {oauth2.S256ChallengeFromVerifier(verifier)}, "code_challenge_method": {"S256"},
	}, pairs...)
}

// identify signs a user in at the provider, as the pages do. It returns the provider's URL too.
func (w *world) identify(user string) (id auth.Identity, request url.Values, err error) {
	ctx := w.t.Context()
	address, begun, err := w.auth.BeginSignIn(ctx, w.issuer.Name, gateway+"/connections/-/callback")
	w.check(err)
	back, err := w.provider.Authorize(address, user)
	w.check(err)
	if id, err = w.auth.FinishSignIn(ctx, begun, back.Query().Get("code")); err == nil {
		err = w.accounts.SaveIdentity(ctx, id.Caller.Principal, id.Profile, id.Tokens, (&call{Server: w.Server, q: new(exchange.Request)}).proposer(node, ""))
	}
	sent, _ := url.Parse(address)
	return id, sent.Query(), err
}

// code returns an authorization code for user, with the given changes to the request.
func (w *world) code(user string, pairs ...string) string {
	w.t.Helper()
	r, err := w.ParseRequest(w.t.Context(), w.query(pairs...))
	w.check(err)
	id, _, err := w.identify(user)
	w.check(err)
	address, err := w.Approve(w.t.Context(), r, id.Caller.Principal)
	w.check(err)
	back, _ := url.Parse(address)
	if q := back.Query(); q.Get("iss") != gateway || q.Get("state") != "s" {
		w.t.Errorf("the response is %s", address)
	}
	return back.Query().Get("code")
}

func (w *world) signIn(user string, pairs ...string) reply {
	w.t.Helper()
	return w.wantOK(w.redeem(w.code(user, pairs...)))
}

func (w *world) wantOK(r reply) reply {
	w.t.Helper()
	if r.status != http.StatusOK {
		w.t.Fatalf("got %+v, want success", r)
	}
	return r
}

func (w *world) want(what string, r reply, code string) {
	w.t.Helper()
	status := http.StatusBadRequest
	if code == unavailable {
		status = http.StatusServiceUnavailable
	}
	if r.status != status || r.Error != code || r.Access != "" {
		w.t.Errorf("%s: got %+v, want %s", what, r, code)
	}
}

// caller returns who an access token is at /mcp, as "SUBJECT GROUPS", or the kind of the error.
func (w *world) caller(token string) string {
	c, err := w.auth.Authenticate(w.t.Context(), "", token, "/mcp")
	if err != nil {
		return fault.Of(err).String()
	}
	return strings.TrimSpace(c.Principal.Subject + " " + strings.Join(c.Groups, ","))
}

// wantCaller accepts a user's name in place of the subject.
func (w *world) wantCaller(token, want string) {
	w.t.Helper()
	name, groups, _ := strings.Cut(want, " ")
	if got := w.caller(token); got != want && got != strings.TrimSpace(oauthtest.Subject(name)+" "+groups) {
		w.t.Errorf("the token is %q, want %q", got, want)
	}
}

// editTokenResponses lets f change the provider's successful token responses.
func (w *world) editTokenResponses(f func(form url.Values, response map[string]any)) {
	w.provider.Intercept(func(out http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
		usual := httptest.NewRecorder()
		next(usual, r)
		var response map[string]any
		body, _ := io.ReadAll(usual.Body)
		if _ = json.Unmarshal(body, &response); usual.Code == http.StatusOK {
			f(r.PostForm, response)
		}
		oauthtest.Respond(out, usual.Code, response)
	})
}
