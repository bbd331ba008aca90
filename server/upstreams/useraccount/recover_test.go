package useraccount

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// tryLogin is like login, but reports whether the provider knows the client.
func (w *world) tryLogin(user string) bool {
	address, attempt, err := w.nodes[0].Begin(w.t.Context(), w.target(user), Destination{})
	if err != nil {
		return false
	}
	back, err := w.provider.Authorize(address, user)
	return err == nil && w.nodes[1].Finish(w.t.Context(), w.target(user), attempt, back.Query(), w.nodes[1].propose) == nil
}

// abandonLogins begins n logins, and finishes none.
func (w *world) abandonLogins(user string, n int) {
	for range n {
		_, _, err := w.nodes[0].Begin(w.t.Context(), w.target(user), Destination{})
		w.check(err)
	}
}

// rejectClient makes the token endpoint send a response to the current client, or to every client.
func (w *world) rejectClient(all bool, status int, body string) {
	current := w.target("ann").Credential.ClientID
	w.provider.Intercept(func(out http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
		if client, _, _ := r.BasicAuth(); client != current && !all {
			next(out, r)
			return
		}
		out.WriteHeader(status)
		fmt.Fprint(out, body)
	})
}

// watchAlarm returns a function that returns the message of an alarm of the first node.
func (w *world) watchAlarm(name string) func() string {
	alarms := new(activeAlarms)
	w.nodes[0].node = nodeWithAlarms{w.nodes[0].node, alarms}
	return func() string {
		message, _ := alarms.Load(name)
		text, _ := message.(string)
		return text
	}
}

func TestAForgottenClientIsReplacedWhateverTheProviderResponds(t *testing.T) {
	for body, status := range map[string]int{
		`{"message":"Unrecognized client_id"}`: 422, `{"error":"invalid_grant"}`: 400, "<html>Not found</html>": 404, "<html>Error</html>": 200, "": 403,
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.login("ann")
			time.Sleep(2 * time.Hour)
			w.provider.ForgetClients()
			w.rejectClient(false, status, body)
			for n := 0; !w.tryLogin("bob"); n++ {
				if n == maxUnfinished {
					t.Fatalf("HTTP %d %s: no login works", status, body)
				}
			}
			w.login("ann")
			w.check(w.call(0, "ann"))
			w.check(w.call(0, "bob"))
		})
	}
}

func TestLoginsDoNotEndAnotherUsersAccount(t *testing.T) {
	for name, trouble := range map[string]func(*world){
		"none":                              func(*world) {},
		"an outage":                         func(w *world) { w.rejectClient(true, 503, "") },
		"a rate limit for the client":       func(w *world) { w.rejectClient(false, 429, "") },
		"a short rejection of every client": func(w *world) { w.rejectClient(true, 401, `{"error":"invalid_client"}`) },
		"a rejection of the client in bob's refresh": func(w *world) {
			w.rejectClient(false, 401, `{"error":"invalid_client"}`)
			_ = w.call(0, "bob")
			w.provider.Intercept(nil)
		},
	} {
		for _, idle := range []time.Duration{0, 2 * time.Hour} {
			inWorld(t, func(t *testing.T, w *world) {
				w.login("bob")
				time.Sleep(2 * time.Hour)
				w.login("ann")
				time.Sleep(idle)
				trouble(w)
				w.abandonLogins("bob", 12)
				w.provider.Intercept(nil)
				time.Sleep(2 * time.Hour)
				if err, n := w.call(0, "ann"), w.provider.Counts().Registrations; err != nil || n > 1+2*maxRegistrations {
					t.Errorf("%s, idle for %v: got %v after %d registrations", name, idle, err, n)
				}
			})
		}
	}
}

func TestAccessTokensOutlastAForgottenClient(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.login("ann")
		w.provider.ForgetClients()
		w.login("bob")
		w.check(w.call(0, "ann"))
		time.Sleep(2 * time.Hour)
		if err := w.call(0, "ann"); err == nil || !strings.Contains(err.Error(), "needs a new login") {
			t.Errorf("after the token has expired: %v", err)
		}
		w.login("ann")
		w.check(w.call(0, "bob"))

		w.change(func(c *record.Credential) { c.ClientID, c.Login.Generation = "other", 0 }) // as an administrator does
		if w.call(0, "bob") == nil {
			t.Error("the account is still connected")
		}
	})
}

func TestAnOldRefreshTokenDoesNotDiscreditTheNewClient(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.login("ann")
		time.Sleep(2 * time.Hour)
		w.provider.ForgetClients()
		w.login("bob")
		w.provider.Intercept(func(out http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
			if r.PostFormValue("grant_type") != "refresh_token" {
				next(out, r)
				return
			}
			oauthtest.Respond(out, http.StatusUnauthorized, map[string]any{"error": "invalid_client"})
		})
		time.Sleep(time.Minute)
		if err := w.call(0, "ann"); err == nil || !strings.Contains(err.Error(), "needs a new login") {
			t.Errorf("got %v", err)
		}
		if w.target("bob").Credential.Login.ClientRejected != 0 {
			t.Error("the new client counts as rejected")
		}
	})
}

func TestAClientThatCannotBeReplacedIsReported(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		alarm := w.watchAlarm(raftnode.AlarmLoginClient)
		w.login("ann")
		w.provider.ForgetClients()
		w.rejectClient(false, 500, "") // ann's refresh could succeed later
		const want = "run: mcpraft upstreams set crm --login personal --unset login --registration dynamic --issuer https://id.example --resource "
		if w.tryLogin("bob") || !strings.Contains(alarm(), want) {
			t.Errorf("got the alarm %q", alarm())
		}
	})
}

func TestUnfinishedLoginsAreReportedForAnHour(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		alarm := w.watchAlarm(alarmSettings)
		for range 2 * maxUnfinished { // they finish at another node
			w.login("ann")
			w.logout("ann")
		}
		w.login("ann")
		if w.abandonLogins("bob", maxUnfinished); alarm() != "" {
			t.Errorf("too early: %s", alarm())
		}
		if w.abandonLogins("bob", 1); !strings.Contains(alarm(), "upstreams set crm --omit-resource") {
			t.Errorf("got the alarm %q", alarm())
		}
		if time.Sleep(suspicionAge + time.Minute); alarm() != "" {
			t.Errorf("too late: %s", alarm())
		}
	})
}

func TestARejectedLoginNamesTheResource(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m := w.nodes[0]
		hint := func(code string) string {
			_, a, err := m.Begin(t.Context(), w.target("ann"), Destination{})
			w.check(err)
			return fault.As(m.Finish(t.Context(), w.target("ann"), a, url.Values{"state": {a.State}, "iss": {"https://id.example"}, "error": {code}}, m.propose)).Hint
		}
		for code, want := range map[string]bool{"invalid_target": true, "server_error": true, "access_denied": false} {
			if got := hint(code); strings.HasSuffix(got, "upstreams set crm --omit-resource") != want {
				t.Errorf("%s: got %q", code, got)
			}
		}
		w.change(func(c *record.Credential) { c.Resource = "" })
		if got := hint("invalid_target"); strings.Contains(got, "resource") {
			t.Errorf("without a resource: got %q", got)
		}
	})
}

func TestALoginWithoutARefreshTokenNamesTheScopes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.change(func(c *record.Credential) { c.Scopes = nil })
		w.provider.Intercept(func(out http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
			usual := httptest.NewRecorder()
			if next(usual, r); usual.Code != http.StatusOK {
				oauthtest.Respond(out, usual.Code, map[string]any{"error": "invalid_grant"})
				return
			}
			oauthtest.Respond(out, http.StatusOK, map[string]any{"access_token": "a", "expires_in": 60, "scope": "files $(x)"})
		})
		w.login("ann")
		time.Sleep(time.Hour)
		const want = "upstreams set crm --scope files --scope '$(x)' --scope offline_access"
		if err := w.call(0, "ann"); err == nil || !strings.HasSuffix(fault.As(err).Hint, want) {
			t.Errorf("got %v", err)
		}
	})
}
