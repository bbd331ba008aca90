package auth

import (
	"context"
	"errors"
	"flag"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

var (
	admin = record.Principal{Issuer: TokenIssuer, Subject: "admin"}
	self  = record.Principal{Issuer: "node", Subject: solo.Node}
)

var rewrite = flag.Bool("rewrite", false, "write golden files instead of comparing with them")

const bootstrap = "a-bootstrap-token-of-forty-characters-xx"

// A fixture is an Auth over a cluster of one whose key ring is made and read.
type fixture struct {
	*Auth
	replica *solo.Replica
	root    seal.Ring
}

func rootRing(t testing.TB) seal.Ring {
	t.Helper()
	key, err := seal.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	return seal.NewRing(key)
}

func newFixture(t testing.TB, issuers ...Issuer) *fixture {
	t.Helper()
	return newFixtureOn(t, solo.New(t), issuers...)
}

func newFixtureOn(t testing.TB, replica *solo.Replica, issuers ...Issuer) *fixture {
	t.Helper()
	f := &fixture{replica: replica, root: rootRing(t)}
	f.Auth = f.open(t, issuers...)
	ring, err := keyring.NewRing(f.root, record.LogTimeAt(time.Now()))
	if err != nil {
		t.Fatal(err)
	}
	f.replica.Must(t, self, &fsm.PutKeyRing{Ring: ring})
	f.read(t)
	return f
}

// fakes implements the dependencies of an Auth on a node without peers.
type fakes struct {
	raftnode.Replica
	Peers
	blocked    func(*exchange.Caller) bool
	fresh      func() error
	scopes     func() []string
	observe    func(fsm.Observation)
	challenged func(Challenged)

	namesAddress bool
}

func (*fakes) Raise(_, _ string)                           {}
func (*fakes) Clear(string)                                {}
func (*fakes) Handle(uint16, peer.Handler)                 {}
func (*fakes) Now() time.Time                              { return time.Now() }
func (*fakes) CheckClock() error                           { return nil }
func (*fakes) AwaitsRestore() error                        { return nil }
func (f *fakes) IsBlocked(c *exchange.Caller) bool         { return f.blocked(c) }
func (*fakes) Lockout(c *exchange.Caller) exchange.Lockout { return c.Lockout(nil) }
func (f *fakes) Fresh() error                              { return f.fresh() }
func (f *fakes) Scopes() []string                          { return f.scopes() }
func (f *fakes) Observe(o fsm.Observation)                 { f.observe(o) }
func (*fakes) Flush(context.Context) error                 { return nil }
func (f *fakes) NamesAddress(context.Context, string) bool { return f.namesAddress }
func (*fakes) Admitted(*exchange.Caller)                   {}
func (*fakes) StartCheck(record.Principal, time.Duration)  {}
func (f *fakes) Challenged(c Challenged)                   { f.challenged(c) }

func (*fakes) SaveIdentity(context.Context, *Identity, func(context.Context, fsm.Command) error) error {
	return nil
}

// newAuth returns an Auth whose rules have no blocks. Tests can change them through fixture.fakes.
func newAuth(replica raftnode.Replica, c Config) (*Auth, error) {
	f := &fakes{
		Replica:    replica,
		blocked:    func(c *exchange.Caller) bool { return c.Lockout(nil).Denies() },
		fresh:      func() error { return nil },
		scopes:     func() []string { return nil },
		observe:    func(fsm.Observation) {},
		challenged: func(Challenged) {},
	}
	return New(f, f, f, func(context.Context) []keyring.Member { return nil }, func(context.Context, []byte, bool) []keyring.TrialResult { return nil }, c)
}

func (f *fixture) fakes() *fakes { return f.node.(*fakes) }

// open makes one more Auth over the same state, as on another node.
func (f *fixture) open(t testing.TB, issuers ...Issuer) *Auth {
	t.Helper()
	a, err := newAuth(f.replica, Config{
		Static:    []Static{{Name: "bootstrap", Secret: bootstrap}, {Name: "dev", Secret: "mcpraft_dev_ABCDEFGHIJKLMNOPQRSTUVWXYZ", Method: MethodDev}},
		Issuers:   issuers,
		PublicURL: "https://mcp.example.org",
		Root:      f.root,
		Actor:     self, Registerer: prometheus.NewPedanticRegistry(),
	})
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// read has the key ring follow the state.
func (f *fixture) read(t testing.TB) {
	t.Helper()
	if err := f.keys.Load(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// token makes an API token and stores it.
func (f *fixture) token(t testing.TB, token record.Token) string {
	t.Helper()
	secret, err := f.keys.NewToken(token.Name)
	if err != nil {
		t.Fatal(err)
	}
	token.Hash, token.KeyID = secret.Hash, secret.KeyID
	if token.Principal == (record.Principal{}) {
		token.Principal = record.Principal{Issuer: TokenIssuer, Subject: token.Name}
	}
	f.replica.Must(t, admin, &fsm.PutToken{Token: token})
	return secret.Text
}

func wantKind(t *testing.T, err error, want fault.Kind) {
	t.Helper()
	if fault.Of(err) != want {
		t.Errorf("error = %v, want %v", err, want)
	}
}

func TestAdministratorsAuthenticateBelowTheMinimumVersion(t *testing.T) {
	for version := uint32(1); version < fsm.MinVersion; version++ {
		i := small()
		i.AdminAudience = "admin-api"
		f := newFixtureOn(t, solo.NewAt(t, version), i)
		jwt := small2JWT(t, func(f *forgery) { f.claims["aud"] = i.AdminAudience })
		for _, token := range []string{bootstrap, f.token(t, record.Token{Name: "ci"}), jwt} {
			c, err := f.AuthenticateAdmin(t.Context(), token)
			if err == nil && token == jwt {
				err = f.CheckSession(t.Context(), &c, "") // releases before 0.5 stored no start in the cookie
			}
			if err != nil {
				t.Errorf("version %d, token %.12s: %v", version, token, err)
			}
		}
	}
}

func TestTokensOfTheConfigurationAdminister(t *testing.T) {
	f := newFixture(t)
	for token, want := range map[string]exchange.Caller{
		bootstrap:                                {Principal: record.Principal{Issuer: TokenIssuer, Subject: "bootstrap"}, Method: MethodToken, Admin: true, ClientID: "c"},
		"mcpraft_dev_ABCDEFGHIJKLMNOPQRSTUVWXYZ": {Principal: record.Principal{Issuer: TokenIssuer, Subject: "dev"}, Method: MethodDev, Admin: true, ClientID: "c"},
	} {
		for range 2 { // the second time from the cache
			got, err := f.Authenticate(t.Context(), "c", token, "/mcp")
			if err != nil || got.Principal != want.Principal || got.Method != want.Method || !got.Admin || got.ClientID != want.ClientID || !got.Expires.IsZero() {
				t.Errorf("caller = %+v, %v, want %+v", got, err, want)
			}
		}
	}
}

func TestARefusalSaysWhatToDo(t *testing.T) {
	for name, f := range map[string]*fixture{"alone": newFixture(t), "with an issuer": newFixture(t, small())} {
		for _, token := range []string{
			"", "x", bootstrap + "x", bootstrap[:39], strings.Repeat("x", MaxCredentials+1), "a.b.c", "mcpraft_", "mcpraft_ci_short",
			"mcpraft_ci_" + strings.Repeat("A", 26), "mcpraft_CI_" + strings.Repeat("A", 26), "mcpraft_ci_" + strings.Repeat("a", 26),
		} {
			caller, err := f.Authenticate(t.Context(), "", token, "/mcp")
			e := fault.As(err)
			if e == nil || e.Kind != fault.Unauthenticated || e.Hint == "" || strings.Contains(e.Message+e.Hint, bootstrap) {
				t.Errorf("%s: %.40q gives %+v, %v, want unauthenticated with a hint", name, token, caller, err)
			}
		}
	}
}

func TestAPITokenIsItsHolderUntilItIsRevoked(t *testing.T) {
	f := newFixture(t)
	alice := record.Principal{Issuer: "https://idp.example", Subject: "alice"}
	expires := record.LogTimeAt(time.Now().Add(time.Hour))
	text := f.token(t, record.Token{Name: "alice-laptop", Principal: alice, ClientID: "laptop", Scopes: []string{"mcp:call"}, Expires: expires})
	for range 2 {
		got, err := f.Authenticate(t.Context(), "ignored", text, "/mcp")
		if err != nil || got.Principal != alice || got.ClientID != "laptop" || got.Method != MethodToken || got.Admin || !got.Expires.Equal(expires.Time()) || len(got.Scopes) != 1 {
			t.Fatalf("caller = %+v, %v", got, err)
		}
	}
	other := f.token(t, record.Token{Name: "other"})
	for _, forged := range []string{
		strings.Replace(text, "alice-laptop", "other", 1), // the secret of one with the name of another
		"mcpraft_alice-laptop_" + strings.Repeat("A", 26),
		text[:len(text)-1] + "A", text + "A", strings.ToLower(text),
	} {
		if _, err := f.Authenticate(t.Context(), "", forged, "/mcp"); forged != text {
			wantKind(t, err, fault.Unauthenticated)
		}
	}
	f.replica.Must(t, admin, &fsm.RevokeToken{Name: "alice-laptop"})
	told := 0
	f.Watch(func() {
		told++
		_, err := f.Authenticate(t.Context(), "", text, "/mcp")
		wantKind(t, err, fault.Unauthenticated)
	})
	f.Changed([]fsm.Change{{Kind: fsm.ChangedToken, Key: "alice-laptop"}})
	_, err := f.Authenticate(t.Context(), "", text, "/mcp")
	wantKind(t, err, fault.Unauthenticated)
	if told != 1 {
		t.Errorf("who watches was told %d times", told)
	}
	if _, err := f.Authenticate(t.Context(), "", other, "/mcp"); err != nil {
		t.Errorf("the token that was not revoked: %v", err)
	}
}

func TestWhoWatchesIsToldOfOtherKeys(t *testing.T) {
	f := newFixture(t)
	other := f.open(t)
	told := 0
	other.Watch(func() { told++ })
	for range 2 {
		if err := other.keys.Load(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if told != 1 {
		t.Errorf("told %d times of one key ring", told)
	}
}

func TestExpiredAPITokenIsRefusedAndSaysSo(t *testing.T) {
	f := newFixture(t)
	text := f.token(t, record.Token{Name: "brief", Expires: record.LogTimeAt(time.Now().Add(500 * time.Millisecond))})
	for {
		_, err := f.Authenticate(t.Context(), "", text, "/mcp")
		if err == nil {
			continue // not yet; a caller in the cache expires too
		}
		if fault.Of(err) != fault.Unauthenticated || !strings.Contains(err.Error(), "expired at") {
			t.Fatalf("error = %v, want that it has expired", err)
		}
		return
	}
}

// on makes an Auth with the cluster's keys that reads tokens from replica.
func (f *fixture) on(t *testing.T, replica raftnode.Replica) *Auth {
	t.Helper()
	c := f.c
	c.Registerer = nil
	a, err := newAuth(replica, c)
	if err != nil {
		t.Fatal(err)
	}
	a.keys = f.keys
	return a
}

func TestAPITokenThatIsNewerThanThisReplicaIsLookedForAtTheLeader(t *testing.T) {
	f := newFixture(t)
	a := f.on(t, f.replica.Follower(t))
	if _, err := a.Authenticate(t.Context(), "", f.token(t, record.Token{Name: "new"}), "/mcp"); err != nil {
		t.Error(err)
	}
}

func TestStrangersWhoGuessDoNotKeepANewTokenOut(t *testing.T) {
	f := newFixture(t)
	changing := &struct{ raftnode.Replica }{f.replica}
	a, behind := f.on(t, changing), f.replica.Follower(t)
	text := f.token(t, record.Token{Name: "new"})
	for range 30 {
		_, err := a.Authenticate(t.Context(), "", "mcpraft_nobody_"+strings.Repeat("A", 26), "/mcp")
		wantKind(t, err, fault.Unauthenticated)
	}
	changing.Replica = behind
	if _, err := a.Authenticate(t.Context(), "", text, "/mcp"); err != nil {
		t.Error(err)
	}
}

// A node that was cut off a moment ago may lack the newest tokens: 401 would have
// clients throw good ones away.
func TestANodeThatIsCutOffDoesNotSayThatATokenIsUnknown(t *testing.T) {
	f := newFixture(t)
	behind := f.replica.Follower(t)
	behind.CutOff = true
	a, text := f.on(t, behind), f.token(t, record.Token{Name: "good"})
	for range 30 {
		_, err := a.Authenticate(t.Context(), "", text, "/mcp")
		wantKind(t, err, fault.Unavailable)
	}
}

func TestANodeWithoutKeysSignsNobodyOut(t *testing.T) {
	f := newFixture(t)
	login, err := f.loginOf(&exchange.Caller{Principal: admin}, issuance{})
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.open(t).AuthenticateAdmin(t.Context(), login)
	wantKind(t, err, fault.Unavailable)
	f.root = rootRing(t) // that does not open the cluster's keys
	lockedOut := f.open(t)
	wantKind(t, lockedOut.keys.Load(t.Context()), fault.Forbidden)
	_, err = lockedOut.AuthenticateAdmin(t.Context(), login)
	wantKind(t, err, fault.Unavailable)
	_, err = f.AuthenticateAdmin(t.Context(), loginPrefix+strings.Repeat("x", 200)) // of no version of a seal
	wantKind(t, err, fault.Unauthenticated)
}

func TestAnswersFromBeforeAChangeAreNotRemembered(t *testing.T) {
	f := newFixture(t)
	text := f.token(t, record.Token{Name: "ci"})
	// The token is revoked while it is looked up: the view is from before.
	f.fakes().Replica = &overtaken{Replica: f.replica, onView: func() {
		f.replica.Must(t, admin, &fsm.RevokeToken{Name: "ci"})
		f.Changed([]fsm.Change{{Kind: fsm.ChangedToken, Key: "ci"}})
	}}
	if _, err := f.Authenticate(t.Context(), "", text, "/mcp"); err != nil {
		t.Fatalf("the view was from before: %v", err)
	}
	f.fakes().Replica = f.replica
	_, err := f.Authenticate(t.Context(), "", text, "/mcp")
	wantKind(t, err, fault.Unauthenticated)
}

func TestOnlyAPITokensPassTheGateOfTheAdminAPI(t *testing.T) {
	f := newFixture(t, small())
	if caller, err := f.AuthenticateAdmin(t.Context(), bootstrap); err != nil || caller.Principal.Subject != "bootstrap" || caller.Method != MethodToken {
		t.Errorf("bootstrap = %+v, %v", caller, err)
	}
	if caller, err := f.AuthenticateAdmin(t.Context(), f.token(t, record.Token{Name: "ops", Admin: true, ClientID: "deploy"})); err != nil || caller.Principal.Subject != "ops" || caller.ClientID != "deploy" {
		t.Errorf("token with admin = %+v, %v", caller, err)
	}
	_, err := f.AuthenticateAdmin(t.Context(), small2JWT(t, nil))
	wantKind(t, err, fault.Forbidden)
	_, err = f.AuthenticateAdmin(t.Context(), "nothing")
	wantKind(t, err, fault.Unauthenticated)
}

func TestWithoutKeysNobodyIsTurnedAwayForGood(t *testing.T) {
	f := newFixture(t)
	text := f.token(t, record.Token{Name: "ci"})
	fresh := f.open(t)
	_, err := fresh.Authenticate(t.Context(), "", text, "/mcp")
	wantKind(t, err, fault.Unavailable)
	if _, err := fresh.Authenticate(t.Context(), "", bootstrap, "/mcp"); err != nil {
		t.Errorf("the bootstrap token needs no key ring: %v", err)
	}
}

func TestConfigurationReportsEveryMistake(t *testing.T) {
	o := Options{
		Static:  []Static{{Name: "", Secret: "short"}},
		Issuers: []Issuer{{Name: "a", Issuer: "https://a"}, {Name: "b", Issuer: "https://a", Audiences: []string{"x"}, Secret: []byte("short"), Methods: []string{"none"}, Leeway: time.Hour}, {Name: "c", Issuer: TokenIssuer, JWKS: "http://keys"}},
	}
	err := o.Validate()
	if err == nil {
		t.Fatal("accepted")
	}
	for _, want := range []string{"root key", "5 bytes", "audience", "exactly one", "at least 32", `"none"`, "leeway", "both", "own principals", "must use https"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%v\ndoes not speak of %q", err, want)
		}
	}
	if _, err := newAuth(nil, Config{Options: o}); err == nil {
		t.Error("New accepts it")
	}
}

func TestRunEndsWithItsContext(t *testing.T) {
	f := newFixture(t)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- f.Run(ctx) }()
	f.Changed([]fsm.Change{{Kind: fsm.ChangedAll}})
	cancel()
	if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

func TestWhoIsBlockedIsKeptOutOfBothPorts(t *testing.T) {
	f := newFixture(t, withAdmins())
	blocked := ""
	f.fakes().blocked = func(c *exchange.Caller) bool { return c.Principal.Subject == blocked }
	ops := f.token(t, record.Token{Name: "ops", Admin: true})
	for who, token := range map[string]string{"alice": small2JWT(t, nil), "ops": ops, "bootstrap": bootstrap} {
		blocked = ""
		if _, err := f.Authenticate(t.Context(), "", token, "/mcp"); err != nil { // so that it is remembered
			t.Fatal(err)
		}
		blocked = who
		want := fault.Forbidden
		if who == "bootstrap" { // the way back in
			want = 0
		}
		caller, err := f.Authenticate(t.Context(), "", token, "/mcp")
		if fault.Of(err) != want || caller.Principal.Subject != who {
			t.Errorf("%s: %+v, %v, want %v and who it is", who, caller, err, want)
		}
		if who != "alice" { // her token is for MCP
			_, err = f.AuthenticateAdmin(t.Context(), token)
			wantKind(t, err, want)
		}
	}
}

func TestTheCreatorsOfATokenAreCheckedForBlocks(t *testing.T) {
	f := newFixture(t, withAdmins())
	dan := record.Principal{Issuer: "https://idp.example", Subject: "dan"}
	f.fakes().blocked = func(c *exchange.Caller) bool { return len(c.Creators) == 1 && c.Creators[0] == dan }
	token := f.token(t, record.Token{Name: "ops", Admin: true, Creators: []record.Principal{dan}})
	_, err := f.Authenticate(t.Context(), "", token, "/mcp")
	wantKind(t, err, fault.Forbidden)
	_, err = f.AuthenticateAdmin(t.Context(), token)
	wantKind(t, err, fault.Forbidden)
}

func TestANodeThatIsNotFreshLetsNobodyIntoMCP(t *testing.T) {
	f := newFixture(t, small())
	token := small2JWT(t, nil)
	caller, err := f.Authenticate(t.Context(), "", token, "/mcp")
	if err != nil || !f.Again(&caller) {
		t.Fatalf("fresh: %v", err)
	}
	f.fakes().fresh = func() error { return fault.New(fault.Stale, "alone") }
	_, err = f.Authenticate(t.Context(), "", token, "/mcp")
	wantKind(t, err, fault.Stale)
	if f.Again(&caller) {
		t.Error("who was let in before still is")
	}
	if _, err := f.Authenticate(t.Context(), "", bootstrap, "/mcp"); err != nil {
		t.Errorf("the token of the node's own file: %v", err)
	}
}
