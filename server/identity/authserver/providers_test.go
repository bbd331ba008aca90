package authserver

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// The responses in this file imitate hosted providers, according to their documentation.

func TestAnInvalidIDTokenSignsNobodyIn(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		commits := len(w.Log())
		for claim, value := range map[string]any{"iss": "https://other.example", "aud": "other", "azp": "other", "nonce": "other", "exp": 1, "sub": ""} {
			w.provider.EditClaims(func(_ string, c jwt.MapClaims) { c[claim] = value })
			if _, _, err := w.identify("ann"); fault.Of(err) != fault.Unauthenticated {
				t.Errorf("a wrong %s: %v", claim, err)
			}
		}
		var claims jwt.MapClaims
		w.provider.EditClaims(func(_ string, c jwt.MapClaims) { claims = c })
		for method, key := range map[jwt.SigningMethod]any{jwt.SigningMethodNone: jwt.UnsafeAllowNoneSignatureType, jwt.SigningMethodHS256: []byte(strings.Repeat("secret", 6)), nil: nil} {
			w.editTokenResponses(func(_ url.Values, response map[string]any) {
				if delete(response, "id_token"); method != nil {
					response["id_token"], _ = jwt.NewWithClaims(method, claims).SignedString(key)
				}
			})
			if _, _, err := w.identify("ann"); fault.Of(err) != fault.Unauthenticated || method != nil && !strings.Contains(err.Error(), method.Alg()) {
				t.Errorf("the algorithm %v: %v", method, err)
			}
		}
		w.provider.Intercept(nil)
		w.provider.EditClaims(func(kind string, c jwt.MapClaims) {
			if delete(c, "groups"); kind == oauthtest.UserInfo {
				c["sub"] = "bob"
			}
		})
		if _, _, err := w.identify("ann"); fault.Of(err) != fault.Unauthenticated || len(w.Log()) != commits {
			t.Errorf("userinfo for another user: %v; %d commits", err, len(w.Log())-commits)
		}
	})
}

// later refreshes a token once the next check is due.
func (w *world) later(tokens reply) reply {
	time.Sleep(auth.DefaultCheckInterval + time.Minute)
	return w.refresh(tokens.Refresh)
}

func TestOkta(t *testing.T) {
	inWorld(t, corp, func(_ *testing.T, w *world) {
		w.provider.EditClaims(func(kind string, c jwt.MapClaims) {
			if kind == oauthtest.IDToken {
				delete(c, "groups")
			}
		})
		w.editTokenResponses(func(form url.Values, response map[string]any) {
			if form.Has("refresh_token") {
				delete(response, "id_token")
			}
		})
		w.provider.SetGroups("ann", "sales")
		tokens := w.signIn("ann")
		w.wantCaller(tokens.Access, "ann sales")
		w.provider.SetGroups("ann", "legal")
		w.serveWeb(func(out http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/userinfo" {
				out.WriteHeader(http.StatusTooManyRequests)
			} else {
				w.serveProvider(out, r)
			}
		})
		tokens = w.wantOK(w.later(tokens)) // the rotated token must be stored nevertheless
		w.wantCaller(tokens.Access, "ann sales")
		w.serveWeb(nil)
		w.wantCaller(w.wantOK(w.later(tokens)).Access, "ann legal")
	})
}

func TestADeniedUserInfoRequestRemovesNoGroups(t *testing.T) {
	inWorld(t, corp, func(_ *testing.T, w *world) {
		w.provider.EditClaims(func(kind string, c jwt.MapClaims) {
			if kind == oauthtest.IDToken {
				delete(c, "groups")
			}
		})
		w.provider.SetGroups("ann", "sales")
		tokens := w.signIn("ann")
		w.serveWeb(func(out http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/userinfo" {
				out.WriteHeader(http.StatusForbidden)
			} else {
				w.serveProvider(out, r)
			}
		})
		w.wantCaller(w.wantOK(w.later(tokens)).Access, "ann sales")
		w.wantCaller(w.signIn("bob").Access, "bob") // some providers always deny it
	})
}

func TestHostileMetadataOfTheIdentityProvider(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		for field, value := range map[string]string{
			"issuer": "https://other.example", "authorization_endpoint": "javascript:alert(1)", "token_endpoint": "http://id.example/token",
			"userinfo_endpoint": "file:///etc/passwd", "revocation_endpoint": "http://id.example/revoke",
		} {
			w.serveWeb(func(out http.ResponseWriter, _ *http.Request) {
				metadata := map[string]any{"issuer": corp.Issuer, "authorization_endpoint": corp.Issuer + "/authorize", "token_endpoint": corp.Issuer + "/token"}
				metadata[field] = value
				oauthtest.Respond(out, http.StatusOK, metadata)
			})
			time.Sleep(2 * time.Minute)
			if address, _, err := w.auth.BeginSignIn(t.Context(), corp.Name, gateway); err == nil {
				t.Errorf("with the %s %s, the browser goes to %s", field, value, address)
			}
		}
	})
}

func TestEntra(t *testing.T) {
	entra := auth.Issuer{Name: "entra", Issuer: "https://login.microsoftonline.com/tenant/v2.0", Subject: "oid", Groups: "groups", LoginScopes: []string{"api://gateway/use"}}
	inWorld(t, entra, func(t *testing.T, w *world) {
		w.provider.EditClaims(func(kind string, c jwt.MapClaims) {
			if c["oid"], c["sub"] = c["sub"], "pairwise"; kind == oauthtest.UserInfo {
				t.Error("userinfo has no groups, and rejects a token for another API")
			}
		})
		w.editTokenResponses(func(form url.Values, response map[string]any) {
			if form.Has("refresh_token") && !strings.Contains(form.Get("scope"), "openid") {
				delete(response, "id_token")
			}
			if form.Has("resource") || form.Has("subject_token") || form.Has("assertion") && form.Get("requested_token_use") != "on_behalf_of" {
				t.Errorf("Entra ID rejects %v", form)
			}
		})
		if _, sent, err := w.identify("ann"); err != nil || sent.Has("prompt") || sent.Get("scope") != "openid profile email api://gateway/use offline_access" {
			t.Errorf("%v, %v", sent, err)
		}
		tokens := w.signIn("ann")
		w.provider.SetGroups("ann", "sales")
		w.wantCaller(w.wantOK(w.later(tokens)).Access, "ann sales")
		if got := w.exchanged(w.addExchange(), "ann"); got != "ann crm api://crm/use" {
			t.Errorf("on behalf of Ann: %s", got)
		}
	})
}

func TestGoogle(t *testing.T) {
	google := auth.Issuer{Name: "google", Issuer: "https://accounts.google.com", Groups: "groups", Require: []string{"hd=example.org", "email=guest@gmail.example"}}
	inWorld(t, google, func(t *testing.T, w *world) {
		accounts := map[any]jwt.MapClaims{
			"ann": {"hd": "example.org"}, "guest": {"email": "guest@gmail.example", "email_verified": true},
			"stranger": {"email": "ann@example.org"}, "impostor": {"email": "guest@gmail.example", "email_verified": false},
		}
		w.provider.EditClaims(func(_ string, c jwt.MapClaims) {
			delete(c, "groups")
			maps.Copy(c, accounts[c["preferred_username"]])
		})
		for user, want := range map[string]fault.Kind{"ann": 0, "guest": 0, "stranger": fault.Forbidden, "impostor": fault.Forbidden} {
			_, sent, err := w.identify(user)
			if fault.Of(err) != want || sent.Get("access_type") != "offline" || sent.Get("prompt") != "consent" || strings.Contains(sent.Get("scope"), "offline_access") {
				t.Errorf("%s: %v, %v", user, sent, err)
			}
		}
		tokens := w.signIn("ann")
		w.provider.Intercept(func(out http.ResponseWriter, r *http.Request, _ http.HandlerFunc) { // a refresh returns no new refresh token
			claims := jwt.MapClaims{"iss": google.Issuer, "aud": "gateway", "sub": oauthtest.Subject("ann"), "hd": accounts["ann"]["hd"], "exp": time.Now().Add(time.Hour).Unix()}
			if !strings.HasPrefix(r.PostFormValue("refresh_token"), oauthtest.SecretPrefix) {
				t.Error("the first refresh token was lost")
			}
			oauthtest.Respond(out, http.StatusOK, map[string]any{"access_token": "ya29", "expires_in": 3599, "id_token": w.provider.Sign(claims)})
		})
		tokens = w.wantOK(w.later(w.wantOK(w.later(tokens))))
		accounts["ann"]["hd"] = "other.example"
		w.want("a user who has left the domain", w.later(tokens), invalidGrant)
	})
}

func TestGitHub(t *testing.T) {
	inWorld(t, auth.Issuer{Name: "github", Issuer: "https://github.com", Groups: "groups", Require: []string{"Acme"}}, func(t *testing.T, w *world) {
		organizations, status := `[{"login":"ACME"}]`, http.StatusOK
		var revocations atomic.Int64
		w.serveWeb(func(out http.ResponseWriter, r *http.Request) {
			if r.URL.Host == "github.com" && r.URL.Path == "/login/oauth/access_token" && r.PostFormValue("client_secret") == "secret" {
				fmt.Fprint(out, "access_token=gho_1&scope=read%3Aorg&token_type=bearer") // it never expires
				return
			}
			if _, secret, _ := r.BasicAuth(); r.Method == http.MethodDelete && r.URL.Path == "/applications/gateway/token" && secret == "secret" {
				revocations.Add(1)
				return
			}
			if r.URL.Host != "api.github.com" || r.Header.Get("Authorization") != "Bearer gho_1" {
				t.Errorf("unexpected request for %s", r.URL)
			}
			out.WriteHeader(status)
			fmt.Fprint(out, map[string]string{
				"/user": `{"login":"octo","id":583231}`, "/user/orgs1": "[" + strings.Repeat(`{"login":"other"},`, 99) + `{"login":"other"}]`,
				"/user/orgs2": organizations, "/user/teams1": `[{"slug":"SRE","organization":{"login":"ACME"}}]`,
			}[r.URL.Path+r.FormValue("page")])
		})
		tokens := w.signIn("octo")
		w.wantCaller(tokens.Access, "583231 acme,acme/sre,other")
		_, begun, err := w.auth.BeginLogin(t.Context(), "github", gateway)
		w.check(err)
		if _, err := w.auth.FinishLogin(t.Context(), begun, "code", new(exchange.Request)); err != nil || revocations.Load() != 0 {
			t.Errorf("a browser session revoked %d tokens, although the gateway stores its token: %v", revocations.Load(), err)
		}
		status = http.StatusForbidden // a rate limit
		tokens = w.wantOK(w.later(tokens))
		status = http.StatusOK
		time.Sleep(2 * uncheckedLimit)
		tokens = w.wantOK(w.later(tokens))
		organizations = `[]`
		w.want("a user who has left the organization", w.later(tokens), invalidGrant)
		if _, _, err := w.identify("octo"); fault.Of(err) != fault.Forbidden {
			t.Errorf("a new sign-in: %v", err)
		}
		organizations = `[{"login":"acme"}]`
		tokens, status = w.signIn("octo"), http.StatusUnauthorized
		w.want("a user who has revoked the app", w.later(tokens), invalidGrant)
	})
}

func (w *world) addExchange() *record.Upstream {
	u := &record.Upstream{Alias: "crm", Transport: record.TransportHTTP, URL: "https://crm.example/mcp", Credential: "crm"}
	w.Must(w.t, node, &fsm.PutCredential{Credential: record.Credential{
		Name: "crm", Kind: record.CredentialExchange, Scopes: []string{"api://crm/use"}, Resource: u.URL,
		Login: record.Login{Personal: true, Origins: u.Origins(), Params: []string{"audience=crm", "grant_type=password"}},
	}})
	return u
}

// exchanged returns the user and the scopes of the token that an upstream would get, or the error.
func (w *world) exchanged(u *record.Upstream, user string) string {
	account, err := w.accounts.Account(u, w.principal(user), false)
	if err != nil {
		return err.Error()
	}
	_, value, err := account.Header(w.t.Context(), u.Alias)
	if err != nil {
		return err.Error()
	}
	got, scope := w.provider.Verify(strings.TrimPrefix(value, "Bearer "))
	return got + " " + scope
}

func TestATokenExchangeUsesTheUsersStoredToken(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		u := w.addExchange()
		want := func(user, text string) {
			t.Helper()
			if got := w.exchanged(u, user); !strings.Contains(got, text) {
				t.Errorf("%s: got %q, want %q", user, got, text)
			}
		}
		want("ann", "is not connected")
		w.signIn("ann")
		w.signIn("bob")
		commits := len(w.Log())
		for range 3 {
			want("ann", "ann crm api://crm/use")
			want("bob", "bob crm api://crm/use")
		}
		if n := w.provider.Counts().Exchanges; n != 2 || len(w.Log()) != commits {
			t.Errorf("%d exchanges and %d commits", n, len(w.Log())-commits)
		}
		if _, err := w.accounts.Account(u, w.principal("ann"), true); err == nil {
			t.Error("a token that someone else created for Ann reaches her identity")
		}
		moved := *u
		moved.URL, moved.Revision = "https://other.example/mcp", 9
		if got := w.exchanged(&moved, "ann"); !strings.Contains(got, "not connected for") {
			t.Errorf("at another origin: %s", got)
		}
		time.Sleep(2 * time.Hour) // both tokens have expired
		want("ann", "ann crm")
		w.provider.RevokeUser("bob")
		want("bob", "is not connected")
		w.check(w.accounts.SignOut(t.Context(), w.principal("ann"), w.propose))
		want("ann", "is not connected")
	})
}
