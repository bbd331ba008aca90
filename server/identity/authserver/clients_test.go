package authserver

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

func TestADeclaredClientNeedsItsSecret(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		const hosted = "https://hosted.example/callback"
		w.clientID, w.c.Clients = "hosted", []auth.SignInClient{{ID: "hosted", RedirectURIs: []string{hosted}, Secret: "a+b"}}
		if got := w.outcome(w.query()); got != "page: "+invalidRedirect {
			t.Errorf("another redirect URI: %s", got)
		}
		code := w.code("ann", "redirect_uri", hosted)
		for _, secret := range []string{"", "wrong"} {
			if r := w.redeem(code, "redirect_uri", hosted, "client_secret", secret); r.status != http.StatusUnauthorized || r.Error != invalidClient {
				t.Errorf("the secret %q: %+v", secret, r)
			}
		}
		tokens := w.wantOK(w.redeem(code, "redirect_uri", hosted, "client_secret", "a+b"))
		if r := w.refresh(tokens.Refresh); r.Error != invalidClient {
			t.Errorf("a refresh without the secret: %+v", r)
		}
		tokens = w.wantOK(w.refresh(tokens.Refresh, "client_secret", "a+b"))
		w.c.Clients = nil
		w.want("after the declaration was removed", w.refresh(tokens.Refresh), invalidGrant)
	})
}

func TestTwoProcessesShareASignIn(t *testing.T) {
	inWorld(t, corp, func(_ *testing.T, w *world) {
		w.c.RefreshGrace = 24 * time.Hour
		busy := w.signIn("ann")
		idle, stolen := busy, busy
		for hour := 1; hour <= 100; hour++ {
			time.Sleep(time.Hour)
			if busy = w.wantOK(w.refresh(busy.Refresh)); hour%23 == 0 {
				idle = w.wantOK(w.refresh(idle.Refresh))
			}
		}
		w.want("a token from before the grace period", w.refresh(stolen.Refresh), invalidGrant)
		w.wantCaller(busy.Access, "unauthenticated")
	})
}

func TestAnotherLoopbackPortIsTheSameClient(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		w.clientID = registeredPrefix + strings.TrimPrefix(w.clientID, portlessPrefix) // as an older release registered it
		same := w.register(`{"client_name":"Editor","redirect_uris":["` + callback + `"]}`).ClientID
		other := w.register(`{"client_name":"Editor","redirect_uris":["http://127.0.0.1:5000/callback"]}`).ClientID
		if publicID(same) != publicID(other) || formerID(same) != publicID(w.clientID) {
			t.Errorf("got %s and %s, formerly %s", publicID(same), publicID(other), formerID(same))
		}
		w.signIn("ann")
	})
}

func TestACachedDocumentOutlastsHTTP403(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		w.clientID = "https://client.example/claude"
		for _, step := range []struct {
			status int
			want   string
		}{{200, "ok"}, {403, "ok"}, {404, "page: " + invalidClient}, {403, "page: " + unavailable}} {
			w.serveWeb(func(out http.ResponseWriter, _ *http.Request) {
				out.WriteHeader(step.status)
				fmt.Fprintf(out, `{"client_id":%q,"redirect_uris":[%q]}`, w.clientID, callback)
			})
			time.Sleep(documentAge)
			if got := w.outcome(w.query()); got != step.want {
				t.Errorf("HTTP %d: got %s, want %s", step.status, got, step.want)
			}
		}
	})
}

func TestAnExpiredSecretRaisesAnAlarmAndEndsNoSignIn(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		tokens := w.signIn("ann")
		for _, expired := range []bool{true, false} {
			w.provider.Intercept(func(out http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
				if expired {
					out.WriteHeader(http.StatusBadRequest)
					return
				}
				next(out, r)
			})
			tokens = w.wantOK(w.later(tokens))
			if _, raised := w.alarms.Load(raftnode.AlarmSignInClient); raised != expired {
				t.Errorf("expired: %v, alarm: %v", expired, raised)
			}
		}
		w.provider.Intercept(func(out http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
			if r.PostForm.Has("refresh_token") {
				oauthtest.Respond(out, http.StatusBadRequest, map[string]any{"error": "invalid_request"})
				return
			}
			next(out, r)
		})
		w.want("a deleted user", w.later(tokens), invalidGrant)
	})
}

func TestAnotherSignInDoesNotExtendAnUncheckedSignIn(t *testing.T) {
	inWorld(t, corp, func(_ *testing.T, w *world) {
		w.editTokenResponses(func(_ url.Values, response map[string]any) { delete(response, "refresh_token") })
		first := w.signIn("ann")
		time.Sleep(uncheckedLimit - time.Hour)
		second := w.signIn("ann")
		time.Sleep(2 * time.Hour)
		w.want("after 13 hours", w.refresh(first.Refresh), invalidGrant)
		w.wantOK(w.refresh(second.Refresh))
	})
}

func TestOnlyTheClustersAddressesAreAdminURLs(t *testing.T) {
	s := &Server{c: Config{PublicURL: gateway, AdminTLS: true, SignIn: auth.SignIn{AdminURLs: []string{"https://tools.example/admin"}}}}
	for address, want := range map[string]bool{
		"https://n1.example:7441": true, "https://gw.example:7441/": true, "http://localhost:7441": true, "https://tools.example:443/admin/": true,
		"": false, gateway: false, "https://gw.example:8443": false, "http://127.0.0.1:9": false, "http://n1.example:7441": false,
		"https://n1.example:7441@evil.example:7441": false, "https://tools.example": false, "https://tools.example/admin/other": false,
	} {
		if got := s.isAdminURL(address, []string{"n1.example:7441"}); got != want {
			t.Errorf("%q: got %v", address, got)
		}
	}
}
