package credential

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

var self = record.Principal{Issuer: "node", Subject: solo.Node}

// sealer stands in for the key ring: what is sealed names its key, the purpose
// and what it is bound to.
type sealer struct {
	key   string
	ready chan struct{} // nil: it is
}

func (s *sealer) Ready(ctx context.Context) error {
	if s.ready == nil {
		return nil
	}
	select {
	case <-s.ready:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *sealer) prefix(purpose string, aad []byte) []byte {
	return fmt.Appendf(nil, "%s|%s|%s|", s.key, purpose, aad)
}

func (s *sealer) Seal(purpose string, aad, plaintext []byte) ([]byte, error) {
	return append(s.prefix(purpose, aad), plaintext...), nil
}

func (s *sealer) Open(purpose string, aad, sealed []byte) ([]byte, error) {
	_, rest, _ := bytes.Cut(sealed, []byte("|"))
	plain, ok := bytes.CutPrefix(rest, bytes.TrimPrefix(s.prefix(purpose, aad), []byte(s.key+"|")))
	if !ok {
		return nil, fault.New(fault.Integrity, "sealed for something else")
	}
	return plain, nil
}

func (s *sealer) Current(sealed []byte) bool { return bytes.HasPrefix(sealed, []byte(s.key+"|")) }

// endpoint is a token endpoint that gives token-1, token-2, …
type endpoint struct {
	*httptest.Server
	asked   atomic.Int64
	refuses atomic.Bool
	caches  atomic.Bool // gives token-1 again and again
}

func newEndpoint(t *testing.T) *endpoint {
	e := &endpoint{}
	e.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n := e.asked.Add(1)
		id, secret, _ := r.BasicAuth()
		w.Header().Set("Content-Type", "application/json")
		if id != "gateway" || secret != "s3cret" || r.FormValue("grant_type") != "client_credentials" || e.refuses.Load() {
			w.WriteHeader(http.StatusUnauthorized)
			_ = json.NewEncoder(w).Encode(map[string]any{"error": "invalid_client", "error_description": "not " + secret})
			return
		}
		if e.caches.Load() {
			n = 1
		}
		_ = json.NewEncoder(w).Encode(map[string]any{
			"access_token": fmt.Sprintf("token-%d", n), "token_type": "bearer", "expires_in": 3600,
			"scope": r.FormValue("scope"), "resource": r.FormValue("resource"),
		})
	}))
	t.Cleanup(e.Close)
	return e
}

// node is one more node over the same replica.
func node(replica *solo.Replica, s Sealer, name string) *Credentials {
	return New(replica, s, http.DefaultTransport, Config{Actor: self, Node: name, Process: record.ID{byte(len(name))}})
}

func putOAuth(t *testing.T, replica *solo.Replica, c *Credentials, url string) (rec record.Credential, revision uint64) {
	t.Helper()
	secret, err := c.Seal("tracker", []byte("s3cret"))
	if err != nil {
		t.Fatal(err)
	}
	rec = record.Credential{
		Name: "tracker", Kind: record.CredentialOAuth, TokenURL: url, ClientID: "gateway", Scopes: []string{"read"}, Secret: secret,
	}
	return rec, replica.Must(t, self, &fsm.PutCredential{Credential: rec}).Revision
}

func must(t *testing.T, c *Credentials, want string) Header {
	t.Helper()
	h, err := c.Get(t.Context(), "tracker")
	if err != nil || h.Value != want {
		t.Fatalf("Get = %+v, %v; want %q", h, err, want)
	}
	return h
}

func TestOneNodeFetchesForAllNodesAndCallers(t *testing.T) {
	replica, ring, e := solo.New(t), &sealer{key: "k1"}, newEndpoint(t)
	nodes := []*Credentials{node(replica, ring, "a"), node(replica, ring, "bb"), node(replica, ring, "ccc")}
	for i, name := range []string{"a", "bb", "ccc"} {
		replica.Must(t, self, &fsm.PutMember{Member: record.Member{
			Node: name, Disk: record.ID{byte(i + 1)}, Process: record.ID{byte(len(name))}, PeerAddr: name + ":1",
		}})
	}
	putOAuth(t, replica, nodes[0], e.URL)
	var callers sync.WaitGroup
	for _, c := range nodes {
		for range 20 {
			callers.Go(func() {
				if h, err := c.Get(t.Context(), "tracker"); err != nil || h != (Header{"Authorization", "Bearer token-1"}) {
					t.Errorf("Get = %+v, %v", h, err)
				}
			})
		}
	}
	callers.Wait()
	if n := e.asked.Load(); n != 1 {
		t.Errorf("the token endpoint was asked %d times", n)
	}
	view, err := replica.Machine.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	if _, err := view.Claim(fsm.CredentialClaim("tracker")); fault.Of(err) != fault.NotFound {
		t.Errorf("the claim is still held: %v", err)
	}
}

func TestTokenThatEndedIsFetchedAgain(t *testing.T) {
	replica, ring, e := solo.New(t), &sealer{key: "k1"}, newEndpoint(t)
	c := node(replica, ring, "a")
	rec, revision := putOAuth(t, replica, c, e.URL)
	rec.Token, _ = ring.Seal(tokenPurpose, []byte("tracker"), []byte("old"))
	rec.TokenExpires = record.LogTimeAt(time.Now().Add(-time.Second))
	replica.Must(t, self, &fsm.PutCredential{Credential: rec, IfRevision: revision})
	must(t, c, "Bearer token-1")
}

func TestACredentialThatChangesDuringAFetchIsFetchedAgain(t *testing.T) {
	replica, ring, e := solo.New(t), &sealer{key: "k1"}, newEndpoint(t)
	c := node(replica, ring, "a")
	changes := make(chan fsm.Command, 1)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case change := <-changes:
			if _, err := replica.Propose(r.Context(), request(change)); err != nil {
				t.Error(err)
			}
		default:
		}
		e.Config.Handler.ServeHTTP(w, r)
	}))
	defer front.Close()
	rec, revision := putOAuth(t, replica, c, front.URL)
	changes <- &fsm.PutCredential{Credential: rec, IfRevision: revision}
	must(t, c, "Bearer token-2")
}

func TestRefusedTokenIsReplacedOnce(t *testing.T) {
	replica, ring, e := solo.New(t), &sealer{key: "k1"}, newEndpoint(t)
	c := node(replica, ring, "a")
	putOAuth(t, replica, c, e.URL)
	first := must(t, c, "Bearer token-1")
	if !c.Refused("tracker", first) {
		t.Error("another token was not offered")
	}
	second := must(t, c, "Bearer token-2")
	if c.Refused("tracker", second) {
		t.Error("an upstream that refuses everything may make this node ask for tokens without end")
	}
	must(t, c, "Bearer token-2")
	if !c.Refused("tracker", first) {
		t.Error("a caller with an older token is not told that there is a newer one")
	}
}

func TestRefusedTokenThatIsGivenAgainIsUsed(t *testing.T) {
	replica, ring, e := solo.New(t), &sealer{key: "k1"}, newEndpoint(t)
	e.caches.Store(true)
	c := node(replica, ring, "a")
	putOAuth(t, replica, c, e.URL)
	c.Refused("tracker", must(t, c, "Bearer token-1"))
	for range 3 {
		must(t, c, "Bearer token-1")
	}
	if n := e.asked.Load(); n != 2 {
		t.Errorf("the token endpoint was asked %d times, want 2", n)
	}
}

// A replica that is behind may still have it after another one was fetched.
func TestRefusedTokenThatWasReplacedStaysRefused(t *testing.T) {
	replica, ring, e := solo.New(t), &sealer{key: "k1"}, newEndpoint(t)
	c := node(replica, ring, "a")
	putOAuth(t, replica, c, e.URL)
	old := decryptedCredential{header: must(t, c, "Bearer token-1"), ends: time.Now().Add(time.Hour)}
	c.Refused("tracker", old.header)
	must(t, c, "Bearer token-2")
	if c.usable("tracker", old, time.Now()) {
		t.Error("the refused token counts as good again")
	}
}

func TestEndpointThatRefusesIsLeftInPeaceAndNotQuoted(t *testing.T) {
	replica, ring, e := solo.New(t), &sealer{key: "k1"}, newEndpoint(t)
	c := node(replica, ring, "a")
	putOAuth(t, replica, c, e.URL)
	e.refuses.Store(true)
	_, err := c.Get(t.Context(), "tracker")
	if fault.Of(err) != fault.Unavailable || !strings.Contains(err.Error(), "invalid_client") || strings.Contains(err.Error(), "s3cret") {
		t.Fatalf("Get = %v", err)
	}
	asked := e.asked.Load()
	if _, again := c.Get(t.Context(), "tracker"); again == nil || e.asked.Load() != asked {
		t.Errorf("asked again at once: %v", again)
	}
	e.refuses.Store(false)
	c.Changed([]fsm.Change{{Kind: fsm.ChangedCredential, Key: "tracker"}}) // an administrator put another secret
	must(t, c, fmt.Sprintf("Bearer token-%d", asked+1))
}

func TestRedirectOfATokenEndpointIsNotFollowed(t *testing.T) {
	replica, ring, e := solo.New(t), &sealer{key: "k1"}, newEndpoint(t)
	from := httptest.NewServer(http.RedirectHandler(e.URL, http.StatusTemporaryRedirect))
	defer from.Close()
	c := node(replica, ring, "a")
	putOAuth(t, replica, c, from.URL)
	if _, err := c.Get(t.Context(), "tracker"); err == nil || e.asked.Load() != 0 {
		t.Errorf("Get = %v, asked %d times", err, e.asked.Load())
	}
}

func TestOnlyTheHolderOfTheClaimFetches(t *testing.T) {
	replica, ring, e := solo.New(t), &sealer{key: "k1"}, newEndpoint(t)
	c := node(replica, ring, "a")
	rec, revision := putOAuth(t, replica, c, e.URL)
	other := record.Member{Node: "other", Disk: record.ID{8}, Process: record.ID{9}, PeerAddr: "h:1"}
	replica.Must(t, self, &fsm.PutMember{Member: other})
	claim := record.Claim{Name: fsm.CredentialClaim("tracker"), Node: "other", Process: record.ID{9}}
	fence := replica.Must(t, self, &fsm.AcquireClaim{Claim: claim}).Revision
	got := make(chan Header, 1)
	go func() {
		h, err := c.Get(t.Context(), "tracker")
		if err != nil {
			t.Error(err)
		}
		got <- h
	}()
	sealed, _ := ring.Seal(tokenPurpose, []byte("tracker"), []byte("theirs"))
	replica.Must(t, self, &fsm.SealCredential{
		Name: "tracker", IfRevision: revision, Fence: fence, Token: sealed, TokenExpires: record.LogTimeAt(time.Now().Add(time.Hour)),
	})
	if h := <-got; h.Value != "Bearer theirs" || e.asked.Load() != 0 {
		t.Errorf("Get = %+v, asked %d times", h, e.asked.Load())
	}
	// Its process is gone: the claim is taken over.
	rec.Token, rec.TokenExpires = nil, 0
	other.Process = record.ID{10}
	replica.Must(t, self, &fsm.PutMember{Member: other})
	revision = replica.Must(t, self, &fsm.PutCredential{Credential: rec, IfRevision: fence + 1}).Revision
	c.Changed([]fsm.Change{{Kind: fsm.ChangedCredential, Key: "tracker"}})
	must(t, c, "Bearer token-1")
	// What the former holder brings late is not taken.
	late := request(&fsm.SealCredential{Name: "tracker", IfRevision: revision, Fence: fence, Token: sealed})
	if _, err := replica.Propose(t.Context(), late); err == nil {
		t.Error("a late token was taken")
	}
}

func TestHeaderIsWhatWasPut(t *testing.T) {
	replica, ring := solo.New(t), &sealer{key: "k1"}
	c := node(replica, ring, "a")
	put := func(value string, revision uint64) uint64 {
		sealed, err := c.Seal("tracker", []byte(value))
		if err != nil {
			t.Fatal(err)
		}
		o := replica.Must(t, self, &fsm.PutCredential{IfRevision: revision, Credential: record.Credential{
			Name: "tracker", Kind: record.CredentialHeader, Header: "x-api-key", Secret: sealed,
		}})
		c.Changed([]fsm.Change{{Kind: fsm.ChangedCredential, Key: "tracker"}})
		return o.Revision
	}
	if _, err := c.Get(t.Context(), "tracker"); fault.Of(err) != fault.Unavailable || !strings.Contains(err.Error(), `credential "tracker" not found`) {
		t.Errorf("Get = %v", err)
	}
	first := put("one", 0)
	if h := must(t, c, "one"); h.Name != "X-Api-Key" {
		t.Errorf("header %q", h.Name)
	}
	put("two", first)
	h := must(t, c, "two")
	if c.Refused("tracker", h) {
		t.Error("there is no other value to try")
	}
}

func TestSecretsMoveToTheNewestKey(t *testing.T) {
	replica, ring, e := solo.New(t), &sealer{key: "k1"}, newEndpoint(t)
	c := node(replica, ring, "a")
	putOAuth(t, replica, c, e.URL)
	must(t, c, "Bearer token-1")
	ring.key = "k2"
	for range 2 { // the second time there is nothing to do
		if err := c.resealAll(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
	}
	view, err := replica.Machine.View()
	if err != nil {
		t.Fatal(err)
	}
	rec, err := view.Credential(0, "tracker")
	view.Close()
	if err != nil || !ring.Current(rec.Secret) || !ring.Current(rec.Token) {
		t.Fatalf("%+v, %v", rec, err)
	}
	before := rec.Revision
	if err := c.resealAll(context.Background(), 1); err != nil {
		t.Fatal(err)
	}
	c.Changed([]fsm.Change{{Kind: fsm.ChangedAll}})
	must(t, c, "Bearer token-1")
	if view, err = replica.Machine.View(); err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	if rec, err = view.Credential(0, "tracker"); err != nil || rec.Revision != before {
		t.Errorf("sealed again at revision %d, %v", rec.Revision, err)
	}
}

func TestALeaderWithoutItsKeysWaitsForThem(t *testing.T) {
	replica, ring := solo.New(t), &sealer{key: "k1"}
	c := node(replica, ring, "a")
	putOAuth(t, replica, c, "https://id.example/token")
	ring.key, ring.ready = "", make(chan struct{}) // what it has now opens and seals nothing
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- c.Reseal(ctx, 1) }()
	cancel()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	view, err := replica.Machine.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	if rec, err := view.Credential(0, "tracker"); err != nil || !bytes.HasPrefix(rec.Secret, []byte("k1|")) {
		t.Errorf("the secret was sealed again as %q, %v", rec.Secret, err)
	}
}

func TestTokensAreReplacedBeforeTheyEnd(t *testing.T) {
	asked := time.Unix(1000, 0)
	for life, want := range map[time.Duration]time.Duration{
		time.Hour: time.Hour - 30*time.Second, 10 * time.Second: 8 * time.Second, 48 * time.Hour: 24*time.Hour - 30*time.Second,
	} {
		if got := usedUntil(asked, life).Sub(asked); got != want {
			t.Errorf("a life of %v is used for %v, want %v", life, got, want)
		}
	}
	if got := usedUntil(asked, 0).Sub(asked); got != defaultLifetime-maxMargin {
		t.Errorf("a life that nobody knows is used for %v", got)
	}
}

// strictEndpoint answers what answer says, and notes how clients came.
func strictEndpoint(t *testing.T, answer func(basic bool, form url.Values) (code string)) (address string, came *[]string) {
	came = new([]string)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _, basic := r.BasicAuth()
		_ = r.ParseForm()
		code := answer(basic, r.PostForm)
		*came = append(*came, fmt.Sprintf("basic=%v %s", basic, code))
		w.Header().Set("Content-Type", "application/json")
		if code != "" {
			w.WriteHeader(http.StatusBadRequest)
			_ = json.NewEncoder(w).Encode(map[string]any{"error": code})
			return
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"access_token": fmt.Sprint("token-", len(*came)), "token_type": "bearer"})
	}))
	t.Cleanup(s.Close)
	return s.URL, came
}

func TestTheLoginThatWorkedIsKept(t *testing.T) {
	address, came := strictEndpoint(t, func(basic bool, form url.Values) string {
		if basic || form.Get("client_secret") != "s3cret" {
			return "invalid_client"
		}
		return ""
	})
	replica := solo.New(t)
	c := node(replica, &sealer{key: "k1"}, "a")
	putOAuth(t, replica, c, address)
	h := must(t, c, "Bearer token-2")
	if !c.Refused("tracker", h) {
		t.Fatal("no other token may be tried")
	}
	must(t, c, "Bearer token-3")
	if got, want := strings.Join(*came, ", "), "basic=true invalid_client, basic=false , basic=false "; got != want {
		t.Errorf("the client came as %q, want %q", got, want)
	}
}

func TestTheTrueRefusalIsTold(t *testing.T) {
	for name, test := range map[string]struct {
		answer func(basic bool, form url.Values) string
		want   string
	}{
		"only Basic, no such scope": {func(basic bool, _ url.Values) string {
			if basic {
				return "invalid_scope"
			}
			return "invalid_client"
		}, "invalid_scope"},
		"only in the body, no such scope": {func(basic bool, _ url.Values) string {
			if basic {
				return "invalid_request"
			}
			return "invalid_scope"
		}, "invalid_scope"},
		"a wrong secret": {func(basic bool, _ url.Values) string {
			if basic {
				return "invalid_client"
			}
			return "invalid_request"
		}, "invalid_client"},
	} {
		t.Run(name, func(t *testing.T) {
			address, _ := strictEndpoint(t, test.answer)
			replica := solo.New(t)
			c := node(replica, &sealer{key: "k1"}, "a")
			putOAuth(t, replica, c, address)
			_, err := c.Get(t.Context(), "tracker")
			if e := fault.As(err); e.Kind != fault.Unavailable || !strings.Contains(e.Message, test.want) || e.Hint == "" {
				t.Errorf("message %q, hint %q; want %s", e.Message, e.Hint, test.want)
			}
		})
	}
}

func TestTheResourceIsTheAudienceToo(t *testing.T) {
	for name, answer := range map[string]func(basic bool, form url.Values) string{
		"one that knows audience only": func(_ bool, form url.Values) string {
			if form.Get("audience") != "https://crm.example" {
				return "access_denied"
			}
			return ""
		},
		"one that refuses audiences": func(_ bool, form url.Values) string {
			if form.Has("audience") || form.Get("resource") != "https://crm.example" {
				return "invalid_request"
			}
			return ""
		},
	} {
		t.Run(name, func(t *testing.T) {
			address, _ := strictEndpoint(t, answer)
			replica := solo.New(t)
			c := node(replica, &sealer{key: "k1"}, "a")
			rec, revision := putOAuth(t, replica, c, address)
			rec.Resource = "https://crm.example"
			replica.Must(t, self, &fsm.PutCredential{Credential: rec, IfRevision: revision})
			if _, err := c.Get(t.Context(), "tracker"); err != nil {
				t.Error(err)
			}
		})
	}
}

func request(c fsm.Command) raftnode.Request { return raftnode.Request{Actor: self, Command: c} }
