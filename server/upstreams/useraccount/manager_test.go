package useraccount

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// testKeys stands in for the key ring. A sealed value starts with the number of its key.
type testKeys struct{ current atomic.Uint32 }

func (k *testKeys) Seal(purpose string, aad, plain []byte) ([]byte, error) {
	return fmt.Appendf([]byte{byte(k.current.Load())}, "%s|%s|%s", purpose, aad, plain), nil
}

func (*testKeys) Open(purpose string, aad, sealed []byte) ([]byte, error) {
	if plain, ok := bytes.CutPrefix(sealed[1:], fmt.Appendf(nil, "%s|%s|", purpose, aad)); ok {
		return plain, nil
	}
	return nil, fault.New(fault.Integrity, "sealed for something else")
}

func (k *testKeys) Current(sealed []byte) bool          { return sealed[0] == byte(k.current.Load()) }
func (*testKeys) MAC(string, ...[]byte) []byte          { return nil }
func (*testKeys) Verify(string, []byte, ...[]byte) bool { return false }
func (*testKeys) Ready(context.Context) error           { return nil }
func (*testKeys) Raise(string, string)                  {}
func (*testKeys) Clear(string)                          {}

// A world is three nodes over one replica, an upstream with personal logins and its provider. It
// needs a synctest bubble.
type world struct {
	t        *testing.T
	replica  *solo.Replica
	keys     *testKeys
	provider *oauthtest.Provider
	server   *oauthtest.Server
	nodes    []*node
	upstream record.Upstream
	stop     func() // ends Run on all nodes
}

// A node is a Manager whose proposals fail while it is isolated.
type node struct {
	*Manager
	*solo.Replica
	isolated atomic.Bool
}

func (n *node) Propose(ctx context.Context, r raftnode.Request) (raftnode.Receipt, error) {
	if n.isolated.Load() {
		return raftnode.Receipt{}, fault.New(fault.NoLeader, "no leader is known")
	}
	return n.Replica.Propose(ctx, r)
}

func (w *world) RoundTrip(r *http.Request) (*http.Response, error) {
	response := httptest.NewRecorder()
	if r.URL.Host == "id.example" {
		w.provider.ServeHTTP(response, r)
	} else {
		r.Body = http.NoBody
		w.server.ServeHTTP(response, r)
	}
	return response.Result(), r.Context().Err()
}

var admin = record.Principal{Issuer: "corp", Subject: "admin"}

type alarmSink interface {
	Raise(name, message string)
	Clear(name string)
}

type nodeWithAlarms struct {
	raftnode.Replica
	alarmSink
}

func inWorld(t *testing.T, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, replica: solo.New(t), keys: new(testKeys), provider: oauthtest.NewProvider("https://id.example", time.Hour)}
		w.server = oauthtest.NewServer("https://crm.example", "https://id.example", w.provider.Verify, nil)
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		w.stop = stop
		for i := range byte(3) {
			n, member := &node{Replica: w.replica}, record.Member{Node: fmt.Sprint("n", i), Disk: record.ID{i + 1}, Process: record.ID{i + 1}, PeerAddr: "n:1", Supports: fsm.MaxVersion}
			w.replica.Must(t, admin, &fsm.PutMember{Member: member})
			n.Manager = New(nodeWithAlarms{n, w.keys}, w.keys, noSignIn{}, w, nil, func(string, record.Principal, bool, string, bool) {}, Config{Actor: admin, Node: member.Node, Process: member.Process, PublicURL: "https://gw.example"})
			w.nodes = append(w.nodes, n)
			running.Go(func() { n.Run(ctx) })
		}
		w.replica.Watch(func(changes []fsm.Change) {
			for _, n := range w.nodes {
				n.Changed(changes)
			}
		})
		w.upstream = record.Upstream{Alias: "crm", Transport: record.TransportHTTP, URL: "https://crm.example/mcp", Credential: "crm"}
		c, err := w.nodes[0].Configure(ctx, Setup{URL: w.upstream.URL, Name: "crm", Alias: "crm"}, new(record.Credential))
		w.check(err)
		c.Login.Personal, c.Login.Origins = true, w.upstream.Origins()
		w.replica.Must(t, admin, &fsm.PutCredential{Credential: c})
		w.replica.Must(t, admin, &fsm.PutUpstream{Upstream: w.upstream})
		test(t, w)
	})
}

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func principal(user string) record.Principal { return record.Principal{Issuer: "corp", Subject: user} }

func (w *world) target(user string) (t *Target) {
	w.check(w.nodes[0].read(w.t.Context(), raftnode.Any, func(view *fsm.View) (err error) {
		t, err = TargetOf(view, "crm", principal(user))
		return err
	}))
	return t
}

func (w *world) stored(user string) record.Connection {
	c, err := w.nodes[0].connectionOf(w.t.Context(), w.target(user))
	w.check(err)
	return c
}

func (w *world) login(user string) {
	address, attempt, err := w.nodes[0].Begin(w.t.Context(), w.target(user), Destination{})
	w.check(err)
	back, err := w.provider.Authorize(address, user)
	w.check(err)
	w.check(w.nodes[1].Finish(w.t.Context(), w.target(user), attempt, back.Query(), w.nodes[1].propose))
}

// call returns an error unless node i has a token of user that the provider accepts.
func (w *world) call(i int, user string) error {
	account, err := w.nodes[i].Account(&w.upstream, principal(user), false)
	if err != nil {
		return err
	}
	_, value, err := account.Header(w.t.Context(), "crm")
	if got, _ := w.provider.Verify(strings.TrimPrefix(value, "Bearer ")); err == nil && got != user {
		err = errors.New("the provider rejects the token")
	}
	return err
}

func (w *world) wantRefreshes(refreshes, reuses int) {
	w.t.Helper()
	synctest.Wait()
	if got := w.provider.Counts(); got.Refreshes != refreshes || got.Reuses != reuses {
		w.t.Errorf("got %+v, want %d refreshes and %d reuses", got, refreshes, reuses)
	}
}

func TestARejectedTokenIsRefreshedAgainAfterAnOutage(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.login("ann")
		account, err := w.nodes[0].Account(&w.upstream, principal("ann"), false)
		w.check(err)
		_, rejected, err := account.Header(t.Context(), "crm")
		w.check(err)
		w.provider.Intercept(func(out http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) {
			out.WriteHeader(http.StatusBadGateway)
		})
		for range 2 {
			if !account.Refused(rejected) {
				t.Fatal("the user would be asked to log in because of an outage")
			}
			if _, _, err := account.Header(t.Context(), "crm"); fault.Of(err) != fault.Unavailable {
				t.Fatalf("during the outage: %v", err)
			}
		}
		w.provider.Intercept(nil)
		time.Sleep(2 * time.Second)
		account.Refused(rejected)
		if _, value, err := account.Header(t.Context(), "crm"); err != nil || value == rejected {
			t.Errorf("after the outage, the token is the same: %v", err)
		}
	})
}

func TestOnlyAFreshTokenIsNotRefreshedAfterARejection(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.provider.SetLifetime(5 * time.Second)
		w.login("ann")
		account, err := w.nodes[0].Account(&w.upstream, principal("ann"), false)
		w.check(err)
		_, first, err := account.Header(t.Context(), "crm")
		w.check(err)
		account.Refused(first)
		_, second, err := account.Header(t.Context(), "crm")
		w.check(err)
		if account.Refused(second) {
			t.Error("a server that rejects every token causes a refresh for each call")
		}
		if time.Sleep(4100 * time.Millisecond); !account.Refused(second) {
			t.Error("a token that expires a little early makes the user log in")
		}
	})
}

func TestOneRequestRefreshesATokenForAllNodes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.login("ann")
		commits := len(w.replica.Log())
		everywhere := func() {
			var calls sync.WaitGroup
			for i := range 30 {
				calls.Go(func() {
					if err := w.call(i%3, "ann"); err != nil {
						t.Error(err)
					}
				})
			}
			calls.Wait()
		}
		time.Sleep(47 * time.Minute)
		everywhere()
		if n := len(w.replica.Log()) - commits; n > 0 {
			t.Errorf("calls with a valid token caused %d commits", n)
		}
		w.provider.Intercept(func(out http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
			time.Sleep(5 * time.Second)
			next(out, r)
		})
		time.Sleep(2 * time.Minute) // the last fifth of the token's life
		began := time.Now()
		if everywhere(); time.Since(began) > 0 {
			t.Error("calls waited for a refresh although their token was valid")
		}
		time.Sleep(48 * time.Hour) // an idle connection is not refreshed
		w.wantRefreshes(1, 0)
		everywhere()
		w.wantRefreshes(2, 0)
	})
}

func TestALateResponseIsKeptAfterATakeover(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.login("ann")
		time.Sleep(time.Hour)
		w.provider.Intercept(func(out http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
			next(out, r)
			w.nodes[0].isolated.Store(true)
			w.provider.Intercept(func(out http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) { // rejects a spent token, but retains the grant
				oauthtest.Respond(out, http.StatusBadRequest, map[string]any{"error": "invalid_grant"})
			})
		})
		if err := w.call(0, "ann"); fault.Of(err) != fault.Unavailable {
			t.Errorf("while the result cannot be stored: %v", err)
		}
		if err := w.call(1, "ann"); fault.Of(err) != fault.Unavailable && !w.stored("ann").NeedsLogin {
			t.Errorf("while another node refreshes: %v", err)
		}
		time.Sleep(time.Minute)
		if !w.stored("ann").NeedsLogin {
			t.Fatal("no node has taken over the refresh")
		}
		w.nodes[0].isolated.Store(false)
		time.Sleep(time.Second)
		w.check(w.call(1, "ann"))
	})
}

func TestNoRefreshTokenIsSentWithoutALeader(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.login("ann")
		w.nodes[0].isolated.Store(true)
		time.Sleep(55 * time.Minute)
		w.check(w.call(0, "ann"))
		time.Sleep(10 * time.Minute)
		if err := w.call(0, "ann"); fault.Of(err) != fault.Unavailable {
			t.Errorf("with an expired token: %v", err)
		}
		w.wantRefreshes(0, 0)
		w.nodes[0].isolated.Store(false)
		w.check(w.call(0, "ann"))
	})
}

func TestAnOutageEndsNoLoginAndIsRetriedWithBackoff(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.login("ann")
		time.Sleep(time.Hour)
		var requests atomic.Int64
		w.provider.Intercept(func(out http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) {
			requests.Add(1)
			out.WriteHeader(http.StatusBadGateway)
		})
		for i := range 600 {
			if err := w.call(i%3, "ann"); fault.Of(err) != fault.Unavailable {
				t.Fatalf("during the outage: %v", err)
			}
			time.Sleep(time.Second)
		}
		if n := requests.Load(); n < 10 || n > 30 {
			t.Errorf("%d requests in 10 minutes, want one per 30 s", n)
		}
		w.provider.Intercept(nil)
		time.Sleep(30 * time.Second)
		w.check(w.call(0, "ann"))
	})
}

// A response can lack either token. The refresh token that works must stay in the record.
func TestAPartialResponseLosesNoRefreshToken(t *testing.T) {
	for _, omitted := range []string{"access_token", "refresh_token", "expires_in"} {
		inWorld(t, func(t *testing.T, w *world) {
			w.login("ann")
			before := w.stored("ann")
			var issued map[string]any
			w.provider.Intercept(func(out http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
				whole := httptest.NewRecorder()
				next(whole, r)
				_ = json.NewDecoder(whole.Body).Decode(&issued)
				delete(issued, omitted)
				oauthtest.Respond(out, http.StatusOK, issued)
			})
			time.Sleep(time.Hour)
			if err := w.call(0, "ann"); (err != nil) != (omitted == "access_token") {
				t.Errorf("without %s: %v", omitted, err)
			}
			after := w.stored("ann")
			old, _ := w.nodes[0].open(&before)
			now, _ := w.nodes[0].open(&after)
			if want, rotated := issued["refresh_token"]; rotated && now.Refresh != want || !rotated && now.Refresh != old.Refresh || after.NeedsLogin {
				t.Errorf("without %s, the record has %+v", omitted, after)
			}
			if (after.Tokens.Expires == 0) != (omitted == "expires_in") {
				t.Errorf("without %s, the token expires at %v", omitted, after.Tokens.Expires)
			}
		})
	}
}

func TestTheLeaderResealsAndRemovesConnections(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const users = fsm.MaxConnectionBatch + 2
		for i := range users {
			w.login(fmt.Sprint(i))
		}
		maintain := func() {
			ctx, cancel := context.WithTimeout(t.Context(), firstScan+time.Minute)
			defer cancel()
			w.check(w.nodes[0].Maintain(ctx, 0))
		}
		w.keys.current.Add(1)
		maintain()
		for i := range users {
			if c := w.stored(fmt.Sprint(i)); !w.keys.Current(c.Tokens.Sealed) {
				t.Fatalf("user %d is not resealed", i)
			}
		}
		w.check(w.call(2, "0"))

		c := w.target("0").Credential
		c.ClientID, c.Login.Generation = "another", 0 // not a renewal
		w.replica.Must(t, admin, &fsm.PutCredential{Credential: c, IfRevision: c.Revision})
		if _, needsLogin := exchange.LoginOf(w.call(2, "0")); !needsLogin {
			t.Error("a token of the former client is still in use")
		}
		maintain()
		w.check(w.nodes[0].read(t.Context(), raftnode.Any, func(view *fsm.View) error {
			for c := range view.Connections(0, "", nil) {
				t.Fatalf("the invalid connection of %s remains", c.Key.User)
			}
			return nil
		}))
	})
}

func TestIdleConnectionsEnd(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.provider.SetLifetime(2 * MaxIdle) // no refresh records the use
		w.login("idle")
		w.login("active")
		time.Sleep(25 * time.Hour)
		w.check(w.call(1, "active"))
		time.Sleep(time.Minute)
		w.stop() // spares the test 90 days of timers
		time.Sleep(MaxIdle - time.Hour)
		w.check(w.nodes[0].scan(t.Context(), 0))
		if idle, active := w.stored("idle"), w.stored("active"); idle.Login != 0 || active.Login == 0 {
			t.Errorf("the idle connection is %+v, and the active connection is %+v", idle, active)
		}
	})
}

func TestClientsAreObtainedInOrderOfPreference(t *testing.T) {
	server := &oauth.Server{MetadataDocument: true}
	for _, test := range []struct{ publicURL, clientID, want string }{
		{"https://1.2.3.4", "given", record.RegistrationManual},
		{"https://1.2.3.4", "", record.RegistrationDocument}, // an IP address needs no lookup
		{"https://10.0.0.1", "", record.RegistrationDynamic},
		{"http://127.0.0.1:7440", "", record.RegistrationDynamic},
	} {
		m := &Manager{c: Config{PublicURL: test.publicURL}}
		if got := m.registrationFor(t.Context(), Setup{Client: oauth.Client{ID: test.clientID}}, server); got != test.want {
			t.Errorf("%+v: got %s", test, got)
		}
	}
	m := &Manager{c: Config{PublicURL: "https://gw.example"}}
	c := &record.Credential{Login: record.Login{Registration: record.RegistrationDocument}}
	client, err := m.obtainClient(t.Context(), Setup{Alias: "crm"}, server, c, new(record.Credential))
	document, _ := m.ClientDocument("crm")
	if err != nil || !strings.Contains(string(document), `"client_id":"`+client.ID+`"`) || !strings.Contains(string(document), m.CallbackURL("crm")) {
		t.Errorf("the client %+v (%v) has the document %s", client, err, document)
	}
	// Slack and HubSpot have no dynamic registration.
	c.Login = record.Login{Registration: record.RegistrationDynamic, RedirectURL: m.CallbackURL("crm")}
	if _, err := m.obtainClient(t.Context(), Setup{Alias: "crm"}, server, c, new(record.Credential)); err == nil || !strings.Contains(fault.As(err).Hint, c.Login.RedirectURL) {
		t.Errorf("without registration: %v", err)
	}
}

// goldenSecrets is the example in docs/format/connections.md.
const (
	goldenSecrets = "01a2016161026172"
	goldenIDToken = "01a30161610361690409"
)

func TestSecretsHaveTheDocumentedBytes(t *testing.T) {
	if got, err := encodeSecrets(secrets{Access: "a", Refresh: "r"}); hex.EncodeToString(got) != goldenSecrets {
		t.Errorf("got %x, %v", got, err)
	}
	if got, err := encodeSecrets(secrets{Access: "a", ID: "i", IDUntil: 9}); hex.EncodeToString(got) != goldenIDToken {
		t.Errorf("got %x, %v", got, err)
	}
}

func FuzzSecrets(f *testing.F) {
	for _, text := range []string{goldenSecrets, goldenIDToken} {
		golden, _ := hex.DecodeString(text)
		f.Add(golden)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := decodeSecrets(data)
		if err != nil {
			return
		}
		encoded, _ := encodeSecrets(s)
		if again, err := decodeSecrets(encoded); err != nil || !reflect.DeepEqual(again, s) {
			t.Errorf("%+v decodes as %+v, %v", s, again, err)
		}
	})
}
