package useraccount

import (
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/raftnode"
)

// change edits the credential of the upstream.
func (w *world) change(edit func(*record.Credential)) {
	c := w.target("ann").Credential
	edit(&c)
	w.replica.Must(w.t, admin, &fsm.PutCredential{Credential: c, IfRevision: c.Revision})
}

func (w *world) logout(user string) {
	_, err := w.nodes[0].Logout(w.t.Context(), w.target(user), w.nodes[0].propose)
	w.check(err)
}

func TestALoginStartsFromTheCurrentScopes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m := w.nodes[0]
		challenge := func(scope string) *fault.Error {
			account, err := m.Account(&w.upstream, principal("ann"), false)
			w.check(err)
			return account.LacksScopes("crm", []string{scope})
		}
		wantLogin := func(want string) {
			t.Helper()
			if w.login("ann"); strings.Join(w.stored("ann").Scopes, " ") != want {
				t.Errorf("got the scopes %v, want %s", w.stored("ann").Scopes, want)
			}
		}
		w.change(func(c *record.Credential) { c.Scopes = []string{"read", "admin"} })
		wantLogin("read admin")
		w.change(func(c *record.Credential) { c.Scopes = []string{"read"} })
		_ = challenge("write")
		wantLogin("read write")
		_ = challenge("denied")
		_, attempt, err := m.Begin(t.Context(), w.target("ann"), Destination{})
		w.check(err)
		err = m.Finish(t.Context(), w.target("ann"), attempt, url.Values{"state": {attempt.State}, "iss": {"https://id.example"}, "error": {"invalid_scope"}}, m.propose)
		if err == nil || !strings.Contains(err.Error(), "additional scopes denied") || challenge("denied") != nil {
			t.Errorf("the denied scope is offered again: %v", err)
		}
		wantLogin("read write")
	})
}

func TestALogoutRevokesEarlierLogins(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.login("ann")
		w.login("ann")
		time.Sleep(time.Hour)
		w.check(w.call(0, "ann"))
		if w.logout("ann"); w.provider.Counts().Revocations != 2 {
			t.Errorf("got %+v, want 2 revocations", w.provider.Counts())
		}
	})
}

func TestAForgottenClientIsReplacedBeforeALogin(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.login("ann")
		w.provider.ForgetClients()
		w.login("bob")
		w.login("ann")
		if w.check(w.call(0, "bob")); w.provider.Counts().Registrations != 2 {
			t.Errorf("got %+v, want 2 registrations", w.provider.Counts())
		}
	})
}

func TestEntraGetsTheScopesInARefresh(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.change(func(c *record.Credential) { c.Login.Issuer = "https://login.microsoftonline.com/tenant/v2.0" })
		w.loginWithoutIssuer("ann")
		w.provider.Intercept(func(out http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
			if next(out, r); r.PostFormValue("scope") != "read" {
				t.Errorf("Entra ID responds to %v with AADSTS90009", r.PostForm)
			}
		})
		time.Sleep(time.Hour)
		w.check(w.call(0, "ann"))
	})
}

// loginWithoutIssuer is like login, for a credential that names a hosted provider.
func (w *world) loginWithoutIssuer(user string) {
	target := w.target(user)
	address, attempt, err := w.nodes[0].Begin(w.t.Context(), target, Destination{})
	w.check(err)
	back, err := w.provider.Authorize(address, user)
	w.check(err)
	response := back.Query()
	response.Set("iss", target.Credential.Login.Issuer)
	w.check(w.nodes[0].Finish(w.t.Context(), target, attempt, response, w.nodes[0].propose))
}

type noSignIn struct{ Issuers }

func (noSignIn) SignInClient(string) string { return "" }

func TestGoogleRevokesOnlyTheLastConnectionOfAProject(t *testing.T) {
	for driveClient, want := range map[string]int{"100-drive": 0, "200-drive": 1} {
		inWorld(t, func(t *testing.T, w *world) {
			w.change(func(c *record.Credential) {
				c.Login.Issuer = oauth.GoogleIssuer
				w.check(w.nodes[0].setClient(c, oauth.Client{ID: "100-mail", Secret: "s", AuthMethod: oauth.AuthBasic}))
			})
			w.provider.SetClient("100-mail", "s")
			w.loginWithoutIssuer("ann")
			drive := w.target("ann").Credential
			drive.Name, drive.ClientID = "drive", driveClient
			w.replica.Must(t, admin, &fsm.PutCredential{Credential: drive})
			stored, err := w.nodes[0].credential("drive")
			w.check(err)
			other := w.stored("ann")
			other.Key.Credential, other.Generation = "drive", stored.Login.Generation
			w.replica.Must(t, admin, &fsm.PutConnection{Connection: other})
			if w.logout("ann"); w.provider.Counts().Revocations != want {
				t.Errorf("beside the client %s: got %+v, want %d revocations", driveClient, w.provider.Counts(), want)
			}
		})
	}
}

func TestTokensOfOneClientAreRevokedWithTheLastConnection(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m, second := w.nodes[0], w.target("ann")
		second.Credential.Name = "desk"
		client, err := m.client(&w.target("ann").Credential)
		w.check(err)
		w.check(m.setClient(&second.Credential, client))
		w.replica.Must(t, admin, &fsm.PutCredential{Credential: second.Credential})
		stored, err := m.credential("desk")
		w.check(err)
		second.Credential = *stored
		address, attempt, err := m.Begin(t.Context(), second, Destination{})
		w.check(err)
		back, err := w.provider.Authorize(address, "ann")
		w.check(err)
		w.check(m.Finish(t.Context(), second, attempt, back.Query(), m.propose))
		for user, want := range map[string]int{"ann": 0, "bob": 1} {
			before := w.provider.Counts().Revocations
			w.login(user)
			if w.logout(user); w.provider.Counts().Revocations-before != want {
				t.Errorf("%s: got %+v, want %d more revocations", user, w.provider.Counts(), want)
			}
		}
		if _, err := m.Logout(t.Context(), second, m.propose); err != nil || w.provider.Counts().Revocations != 3 {
			t.Errorf("after the last connection: %+v, %v", w.provider.Counts(), err)
		}
	})
}

func TestTokensAreNotLeftToAnotherRevocationEndpoint(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.login("ann")
		desk := w.target("ann").Credential
		desk.Name, desk.Login.RevokeURL = "desk", "https://other.example/revoke"
		w.replica.Must(t, admin, &fsm.PutCredential{Credential: desk})
		stored, err := w.nodes[0].credential("desk")
		w.check(err)
		other := w.stored("ann")
		other.Key.Credential, other.Generation = "desk", stored.Login.Generation
		w.replica.Must(t, admin, &fsm.PutConnection{Connection: other})
		if w.logout("ann"); w.provider.Counts().Revocations != 1 {
			t.Errorf("got %+v, want a revocation", w.provider.Counts())
		}
	})
}

// activeAlarms holds messages by name.
type activeAlarms struct{ sync.Map }

func (a *activeAlarms) Raise(name, message string) { a.Store(name, message) }
func (a *activeAlarms) Clear(name string)          { a.Delete(name) }

func TestALoginWithAnExpiredSecretRaisesAnAlarm(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m, alarms := w.nodes[0], new(activeAlarms)
		m.node = nodeWithAlarms{m.node, alarms}
		address, attempt, err := m.Begin(t.Context(), w.target("ann"), Destination{})
		w.check(err)
		back, err := w.provider.Authorize(address, "ann")
		w.check(err)
		w.provider.SetClient(w.target("ann").Credential.ClientID, "changed")
		err = m.Finish(t.Context(), w.target("ann"), attempt, back.Query(), m.propose)
		if _, raised := alarms.Load(raftnode.AlarmLoginClient); err == nil || !raised {
			t.Errorf("got %v, alarm: %v", err, raised)
		}
		w.login("ann") // registers the client again
		if message, raised := alarms.Load(raftnode.AlarmLoginClient); raised {
			t.Errorf("after the repair: %v", message)
		}
	})
}
