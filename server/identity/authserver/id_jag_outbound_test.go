package authserver

import (
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// A managed is a world with an upstream that uses ID-JAGs, in which Ann has signed in.
type managed struct {
	*world
	vendor   *oauthtest.Provider
	upstream *record.Upstream
}

func inManaged(t *testing.T, test func(*testing.T, managed)) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		const issuer = "https://vendor.example"
		u := &record.Upstream{Alias: "crm", Transport: record.TransportHTTP, URL: "https://crm.example/mcp", Credential: "crm"}
		m := managed{w, oauthtest.NewProvider(issuer, 10*time.Minute), u}
		m.vendor.SetClient("gateway", "vendor-secret")
		m.vendor.Trust(w.provider)
		w.serveWeb(func(out http.ResponseWriter, r *http.Request) {
			switch "https://" + r.URL.Host {
			case issuer:
				m.vendor.ServeHTTP(out, r)
			case corp.Issuer:
				w.serveProvider(out, r)
			default:
				t.Errorf("a request went to %s", r.URL)
			}
		})
		secret, err := w.auth.Keys().Seal(record.PurposeCredential, []byte("crm"), []byte("vendor-secret"))
		w.check(err)
		w.Must(t, node, &fsm.PutCredential{Credential: record.Credential{
			Name: "crm", Kind: record.CredentialExchange, Scopes: []string{"read"}, Resource: u.URL, TokenURL: issuer + "/token", ClientID: "gateway", Secret: secret,
			Login: record.Login{Personal: true, Origins: u.Origins(), Issuer: issuer, Registration: record.RegistrationManual, AuthMethod: "client_secret_basic"},
		}})
		w.signIn("ann")
		test(t, m)
	})
}

// wantCall checks the user and scope of the token for a call, or else the cause, link and message of the error.
func (m managed) wantCall(user, want string) {
	m.t.Helper()
	var value string
	account, err := m.accounts.Account(m.upstream, m.principal(user), false)
	if err == nil {
		_, value, err = account.Header(m.t.Context(), "crm")
	}
	name, scope := m.vendor.Verify(strings.TrimPrefix(value, "Bearer "))
	got := name + " " + scope
	if login, _ := exchange.LoginOf(err); err != nil {
		got = callcause.Of(err) + " " + login.URL + " " + err.Error()
	}
	if !strings.Contains(got, want) || strings.Contains(got, "eyJ") {
		m.t.Errorf("%s: got %q, want %q", user, got, want)
	}
}

func (m managed) wantCounts(refreshes, assertions int) {
	m.t.Helper()
	if n := m.provider.Counts(); n.Refreshes != refreshes || n.IDJAGs != assertions || n.Reuses > 0 {
		m.t.Errorf("got %+v, want %d refreshes and %d ID-JAGs", n, refreshes, assertions)
	}
}

const signInLink = callcause.LoginRequired + " " + gateway + "/connections/crm"

func TestEachUserHasTheirOwnTokenFromAnIDJAG(t *testing.T) {
	inManaged(t, func(t *testing.T, m managed) {
		m.wantCall("bob", signInLink)
		m.signIn("bob")
		var calls sync.WaitGroup
		for range 5 {
			calls.Go(func() { m.wantCall("ann", "ann read") })
			calls.Go(func() { m.wantCall("bob", "bob read") })
		}
		calls.Wait()
		m.wantCounts(0, 2)
		if _, err := m.accounts.Account(m.upstream, m.principal("ann"), true); err == nil {
			t.Error("a token that someone else created for Ann reaches her account")
		}
	})
}

func TestAnIDTokenIsRenewedByItsOwnExpiry(t *testing.T) {
	inManaged(t, func(_ *testing.T, m managed) {
		m.provider.SetIDTokens(time.Minute, true)
		m.signIn("bob")
		time.Sleep(2 * time.Minute) // the provider's access token is still valid
		m.wantCall("bob", "bob read")
		m.wantCounts(1, 1)
	})
}

func TestARefreshWithoutAnIDToken(t *testing.T) {
	inManaged(t, func(t *testing.T, m managed) {
		m.provider.SetIDTokens(time.Hour, false)
		time.Sleep(20 * time.Minute)
		_, err := m.accounts.Check(t.Context(), m.principal("ann"), time.Minute)
		m.check(err)
		m.wantCall("ann", "ann read") // with the ID token of the sign-in
		time.Sleep(time.Hour)
		for range 3 {
			m.wantCall("ann", signInLink)
			time.Sleep(time.Minute)
		}
		m.wantCounts(2, 1)
		m.signIn("ann")
		m.wantCall("ann", "ann read")
	})
}

func TestAnUnverifiedIDTokenIsNotExchanged(t *testing.T) {
	inManaged(t, func(_ *testing.T, m managed) {
		time.Sleep(2 * time.Hour)
		m.editTokenResponses(func(_ url.Values, response map[string]any) {
			response["id_token"] = response["id_token"].(string) + "A"
		})
		m.wantCall("ann", "cannot verify the ID token")
		m.provider.Intercept(nil)
		time.Sleep(time.Minute)
		m.wantCall("ann", "ann read")
		m.wantCounts(2, 1)
	})
}

func TestAnIDTokenThatDoesNotFitBlocksNoSignIn(t *testing.T) {
	inManaged(t, func(_ *testing.T, m managed) {
		m.provider.EditClaims(func(_ string, claims jwt.MapClaims) { claims["padding"] = strings.Repeat("x", 30<<10) })
		m.signIn("bob")
		m.wantCall("bob", "exceed 32 KiB")
		m.wantCounts(0, 0)
	})
}

func TestFailuresOfIDJAGsEndNoSignIn(t *testing.T) {
	const denied, unusable = callcause.ProviderDenied, callcause.CredentialUnusable
	for _, c := range []struct {
		atVendor bool
		status   int
		code     string
		want     string
	}{
		{false, 400, "access_denied", denied},
		{false, 401, "access_denied", denied},
		{false, 400, "invalid_target", denied},
		{false, 400, "invalid_scope", denied},
		{false, 400, "invalid_grant", denied},
		{false, 400, "invalid_request", denied},
		{false, 400, "unsupported_grant_type", unusable},
		{false, 401, "invalid_client", unusable},
		{false, 503, "access_denied", unusable},
		{false, 403, "", unusable},
		{true, 400, "invalid_grant", unusable},
		{true, 401, "invalid_client", unusable},
		{true, 307, "", unusable},
	} {
		inManaged(t, func(_ *testing.T, m managed) {
			tokens, at := m.signIn("bob"), m.provider
			if c.atVendor {
				at = m.vendor
			}
			at.Intercept(func(out http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
				if r.PostForm.Has("refresh_token") {
					next(out, r)
					return
				}
				if c.atVendor { // unlike a node, this world would follow the provider's redirect
					out.Header().Set("Location", "https://elsewhere.example/token")
				}
				oauthtest.Respond(out, c.status, map[string]any{"error": c.code, "error_description": r.PostForm.Encode()})
			})
			m.wantCall("bob", c.want)
			at.Intercept(nil)
			m.wantOK(m.later(tokens))
			m.wantCall("bob", "bob read")
		})
	}
}

func TestOnlyAnIDJAGGoesToTheAuthorizationServer(t *testing.T) {
	inManaged(t, func(t *testing.T, m managed) {
		m.editTokenResponses(func(_ url.Values, response map[string]any) { delete(response, "issued_token_type") })
		m.vendor.Intercept(func(http.ResponseWriter, *http.Request, http.HandlerFunc) { t.Error("the token was forwarded") })
		m.wantCall("ann", "not an ID-JAG")
	})
}

func TestARevokedUserGetsTheSignInLink(t *testing.T) {
	inManaged(t, func(_ *testing.T, m managed) {
		m.provider.RevokeUser("ann")
		m.wantCall("ann", signInLink)
	})
}

func TestCachedTokensFromIDJAGsEnd(t *testing.T) {
	inManaged(t, func(t *testing.T, m managed) {
		m.signIn("bob")
		ann := m.principal("ann")
		both := func(assertions int) {
			t.Helper()
			synctest.Wait()
			m.wantCall("ann", "ann read")
			m.wantCall("bob", "bob read")
			m.wantCounts(0, assertions)
		}
		both(2)
		time.Sleep(time.Second)
		m.Must(t, node, &fsm.ChangeAccess{PutBlocks: []record.Block{{Subject: record.Subject{Kind: record.SubjectUser, Issuer: ann.Issuer, Name: ann.Subject}.String()}}})
		both(3) // the dispatcher denies the calls of a blocked user
		m.accounts.Changed([]fsm.Change{{Kind: fsm.ChangedAll}})
		both(5)
		m.check(m.accounts.SignOut(t.Context(), ann, m.propose))
		m.wantCall("ann", signInLink)
	})
}

func TestAHungExchangeDelaysOnlyItsUser(t *testing.T) {
	inManaged(t, func(_ *testing.T, m managed) {
		m.signIn("bob")
		m.provider.Intercept(func(_ http.ResponseWriter, r *http.Request, _ http.HandlerFunc) { <-r.Context().Done() })
		var calls sync.WaitGroup
		for range 3 {
			calls.Go(func() { m.wantCall("ann", "did not respond in time") })
		}
		synctest.Wait()
		m.provider.Intercept(nil)
		m.wantCall("bob", "bob read")
		calls.Wait()
	})
}

func TestAHungRefreshOfAnIDTokenEndsNoSignIn(t *testing.T) {
	inManaged(t, func(_ *testing.T, m managed) {
		time.Sleep(2 * time.Hour)
		m.provider.Intercept(func(_ http.ResponseWriter, r *http.Request, _ http.HandlerFunc) { <-r.Context().Done() })
		m.wantCall("ann", callcause.CredentialUnusable)
		m.provider.Intercept(nil)
		time.Sleep(time.Minute)
		m.wantCall("ann", "ann read")
	})
}
