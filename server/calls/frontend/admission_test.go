package frontend

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// sameHead is what the fast lane writes to, for requests that all have one head.
type sameHead struct {
	*httptest.ResponseRecorder
	memo *any
}

func (w sameHead) Memo() *any { return w.memo }

func TestAHeadIsAdmittedOnceUntilCredentialsChangeOrEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		credentials := &revocableAuth{until: time.Now().Add(time.Minute)}
		counted, fresh, ids := 0, true, make(map[string]bool)
		f := newFront(t, &fakeHandler{post: func(_ context.Context, r *exchange.Request, m *exchange.Message, _ exchange.Stream) (exchange.Answer, error) {
			if r.Caller.Principal.Subject != goodToken || r.Alias != "time" || r.Session != "abc" || r.JSONOnly || ids[r.ID] {
				t.Errorf("the handler was called with %+v", r)
			}
			ids[r.ID] = true
			return exchange.Answer{Message: mcp.Answer(m.ID(), nil)}, nil
		}}, func(c *setup) {
			c.Authenticator, c.again = credentials, func(*exchange.Caller) bool { counted++; return fresh }
		})
		var memo any
		for _, step := range []struct {
			name          string
			before        func()
			status, looks int
		}{
			{"the first", func() {}, http.StatusOK, 1},
			{"the next", func() {}, http.StatusOK, 1},
			{"credentials have changed", f.Recheck, http.StatusOK, 2},
			{"the next", func() {}, http.StatusOK, 2},
			{"nobody can tell whether they are good", func() { fresh = false }, http.StatusOK, 3},
			{"they have ended", func() { fresh = true; time.Sleep(time.Minute) }, http.StatusOK, 4},
			{"the token is revoked", func() { credentials.revoked = goodToken; f.Recheck() }, http.StatusUnauthorized, 5},
			{"it is still", func() {}, http.StatusUnauthorized, 6},
		} {
			step.before()
			r := httptest.NewRequest("POST", "http://localhost/servers/time/mcp", strings.NewReader(ping))
			dress(r, "Mcp-Session-Id", "abc", "Origin", "http://localhost")
			w := httptest.NewRecorder()
			f.ServeHTTP(sameHead{w, &memo}, r)
			if w.Code != step.status || credentials.looks != step.looks || w.Header().Get("Access-Control-Allow-Origin") == "" {
				t.Errorf("%s: %d after %d looks at the token, want %d and %d; headers %v", step.name, w.Code, credentials.looks, step.status, step.looks, w.Header())
			}
			if closes := w.Header().Get("Connection") == "close"; closes != (step.status != http.StatusOK) {
				t.Errorf("%s: the connection is closed: %v", step.name, closes)
			}
		}
		if counted != 3 {
			t.Errorf("Again was asked %d times, want 3", counted)
		}
	})
}

// A client that gets a 403 has its user sign in again, which helps nobody who is blocked.
func TestWhoIsKeptOutReadsSoInTheAnswer(t *testing.T) {
	blocked := &barredAuth{}
	f := newFront(t, &fakeHandler{}, func(c *setup) { c.Authenticator = blocked })
	for _, test := range []struct {
		method, body string
		status       int
		says         string
	}{
		{"POST", ping, http.StatusOK, `"id":7`},
		{"POST", "[" + ping + "]", http.StatusConflict, "blocked"},
		{"POST", `{"jsonrpc":"2.0","method":"notifications/initialized"}`, http.StatusConflict, "blocked"},
		{"GET", "", http.StatusMethodNotAllowed, "blocked"},
		{"DELETE", "", http.StatusMethodNotAllowed, "blocked"},
	} {
		var memo any
		r := httptest.NewRequest(test.method, "http://localhost/mcp", strings.NewReader(test.body))
		dress(r, "Mcp-Session-Id", "abc")
		w := httptest.NewRecorder()
		f.ServeHTTP(sameHead{w, &memo}, r)
		if w.Code != test.status || !strings.Contains(w.Body.String(), test.says) || !strings.Contains(w.Body.String(), "you are blocked") {
			t.Errorf("%s %s: %d %s, want %d", test.method, test.body, w.Code, w.Body, test.status)
		}
		if memo != nil || w.Header().Get("Connection") != "close" || w.Header().Get("WWW-Authenticate") != "" {
			t.Errorf("%s %s: remembered %v, headers %v", test.method, test.body, memo, w.Header())
		}
	}
}

type barredAuth struct{}

func (barredAuth) Authenticate(context.Context, string, string, string) (exchange.Caller, error) {
	return exchange.Caller{Principal: record.Principal{Issuer: "test", Subject: "eve"}, Method: "jwt"}, fault.New(fault.Forbidden, "you are blocked")
}
