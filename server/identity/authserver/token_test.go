package authserver

import (
	"context"
	"encoding/base64"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

func TestACodeWorksOnceAndOnlyForItsClient(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		code, commits := w.code("ann"), len(w.Log())
		other := w.register(`{"client_name":"Other","redirect_uris":["` + callback + `"]}`).ClientID
		w.want("no verifier", w.redeem(code, "code_verifier", ""), invalidRequest)
		w.want("a wrong verifier", w.redeem(code, "code_verifier", strings.Repeat("x", 43)), invalidGrant)
		w.want("no client", w.redeem(code, "client_id", ""), invalidRequest)
		w.want("another client", w.redeem(code, "client_id", other), invalidGrant)
		w.want("the CLI", w.redeem(code, "client_id", oauth.CLIClientID), invalidGrant)
		w.want("another port", w.redeem(code, "redirect_uri", "http://127.0.0.1:4001/callback"), invalidGrant)
		w.want("another server", w.redeem(code, "resource", "https://other.example/mcp"), invalidTarget)
		w.want("another endpoint", w.redeem(code, "resource", gateway+"/servers/crm/mcp"), invalidTarget)
		w.want("the whole gateway", w.redeem(code, "resource", gateway), invalidTarget)
		w.want("a damaged code", w.redeem(code[:len(code)-4]), invalidGrant)
		w.want("a password", w.form("/token", "grant_type", "password"), "unsupported_grant_type")
		w.want("JSON", w.post("/token", "application/json", `{}`), invalidRequest)
		w.want("a repeated parameter", w.post("/token", "application/x-www-form-urlencoded", "client_id=a&client_id=b"), invalidRequest)
		if n := len(w.Log()) - commits; n > 0 {
			t.Errorf("invalid requests caused %d commits", n)
		}
		tokens := w.wantOK(w.redeem(code))
		w.wantCaller(tokens.Access, "ann")
		w.want("a replay without the verifier", w.redeem(code, "code_verifier", strings.Repeat("x", 43)), invalidGrant)
		w.wantCaller(tokens.Access, "ann")
		w.want("a replay", w.redeem(code), invalidGrant)
		w.wantCaller(tokens.Access, "unauthenticated")
		w.want("a third use", w.redeem(code), invalidGrant)

		code = w.code("ann")
		time.Sleep(codeAge)
		w.want("an expired code", w.redeem(code), invalidGrant)
		code = w.code("ann")
		w.check(w.accounts.SignOut(t.Context(), w.principal("ann"), w.propose))
		w.want("a code from before a sign-out", w.redeem(code), invalidGrant)
	})
}

func (w *world) principal(user string) record.Principal {
	return record.Principal{Issuer: w.issuer.Issuer, Subject: oauthtest.Subject(user)}
}

func (w *world) propose(ctx context.Context, c fsm.Command) error {
	_, err := w.Propose(ctx, raftnode.Request{Actor: node, Command: c})
	return err
}

func TestATokenReachesOnlyItsResource(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		a, ctx := w.auth, t.Context()
		reaches := func(token, endpoint string) bool {
			_, err := a.Authenticate(ctx, "", token, endpoint)
			return err == nil
		}
		one := w.signIn("ann", "resource", gateway+"/servers/crm/mcp", "scope", "write admin openid")
		if !reaches(one.Access, "/servers/crm/mcp") || reaches(one.Access, "/servers/hr/mcp") || reaches(one.Access, "/mcp") || one.Scope != "write" {
			t.Errorf("a token for one server has the scope %q, or reaches other endpoints", one.Scope)
		}
		if reaches(w.wantOK(w.refresh(one.Refresh)).Access, "/mcp") {
			t.Error("a refresh without a resource widens the token")
		}
		all := w.signIn("ann", "resource", "")
		narrow := w.wantOK(w.refresh(all.Refresh, "resource", gateway+"/mcp/"))
		if !reaches(all.Access, "/servers/hr/mcp") || !reaches(narrow.Access, "/mcp/find") || reaches(narrow.Access, "/servers/hr/mcp") {
			t.Error("a resource at the token endpoint does not narrow the token")
		}
		if _, err := a.AuthenticateAdmin(ctx, all.Access); fault.Of(err) != fault.Forbidden {
			t.Errorf("an MCP client's token at the admin API: %v", err)
		}
		w.clientID = oauth.CLIClientID
		if c, err := a.AuthenticateAdmin(ctx, w.signIn("ann", "resource", "").Access); err != nil || c.Admin || c.ClientID != oauth.CLIClientID {
			t.Errorf("the CLI's token at the admin API: %+v, %v", c, err)
		}
	})
}

func TestEachSealedValueHasOnePurpose(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		tokens, code := w.signIn("ann"), w.code("ann")
		id, _, err := w.identify("ann")
		w.check(err)
		attempt, err := w.accounts.SealAttempt(&useraccount.Attempt{User: w.principal("ann")})
		w.check(err)
		view, _, err := w.Read(t.Context(), raftnode.ReadOptions{Mode: raftnode.Any})
		w.check(err)
		stored, err := view.Connection(0, record.IssuerKey(w.principal("ann")))
		view.Close()
		w.check(err)
		bare := func(text string) string { return text[strings.IndexByte(text, '.')+1:] }
		values := map[string]string{
			"code": code, "access": bare(tokens.Access), "refresh": bare(tokens.Refresh), "login": bare(id.Credentials), "attempt": attempt,
			"connection": base64.RawURLEncoding.EncodeToString(stored.Tokens.Sealed),
		}
		accepts := map[string]func(string) bool{
			"code":    func(v string) bool { return w.redeem(v).Error == "" },
			"access":  func(v string) bool { return w.caller("mcpraft-access."+v) == oauthtest.Subject("ann") },
			"refresh": func(v string) bool { return w.refresh(refreshPrefix+v).Error == "" },
			"login":   func(v string) bool { return w.caller("mcpraft-login."+v) == oauthtest.Subject("ann") },
			"attempt": func(v string) bool { _, err := w.accounts.OpenAttempt(v); return err == nil },
		}
		for place, accept := range accepts {
			for kind, value := range values {
				if got := accept(value); got != (kind == place) {
					t.Errorf("a value of kind %s as %s: accepted is %t", kind, place, got)
				}
			}
		}
		w.wantCaller(tokens.Refresh, "unauthenticated")
		w.wantCaller(w.provider.Sign(map[string]any{"iss": corp.Issuer, "sub": "ann", "aud": gateway, "exp": time.Now().Add(time.Hour).Unix()}), "unauthenticated")
	})
}

func TestAReplacedRefreshTokenEndsTheSignInAfterTheGracePeriod(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		first := w.signIn("ann")
		replies := make([]reply, 20)
		var all sync.WaitGroup
		for i := range replies {
			all.Go(func() { replies[i] = w.refresh(first.Refresh) })
		}
		all.Wait()
		time.Sleep(refreshGrace - time.Second)
		second := w.wantOK(w.refresh(first.Refresh))
		for _, r := range replies {
			if r.Refresh != second.Refresh || r.Refresh == first.Refresh {
				t.Fatalf("got %+v, want the successor %s", r, second.Refresh)
			}
		}
		w.want("another client", w.refresh(second.Refresh, "client_id", oauth.CLIClientID), invalidGrant)
		time.Sleep(2 * time.Second)
		w.wantCaller(second.Access, "ann")
		w.want("after the grace period", w.refresh(first.Refresh), invalidGrant)
		w.want("the successor", w.refresh(second.Refresh), invalidGrant)
		w.wantCaller(second.Access, "unauthenticated")

		first, other := w.signIn("ann"), w.signIn("ann")
		second = w.wantOK(w.refresh(w.wantOK(w.refresh(first.Refresh)).Refresh))
		if idle := w.wantOK(w.refresh(first.Refresh)); idle.Refresh != second.Refresh {
			t.Errorf("after two refreshes by another process, got %s, want %s", idle.Refresh, second.Refresh)
		}
		time.Sleep(refreshGrace + time.Second)
		third := w.wantOK(w.refresh(second.Refresh))
		w.want("an older token", w.refresh(first.Refresh), invalidGrant)
		w.wantCaller(third.Access, "unauthenticated")
		w.wantCaller(other.Access, "ann")
	})
}

func TestRevocationEndsOneSignIn(t *testing.T) {
	inWorld(t, corp, func(_ *testing.T, w *world) {
		one, two, three := w.signIn("ann"), w.signIn("ann"), w.signIn("ann")
		w.wantCaller(one.Access, "ann")
		w.want("another client", w.form("/revoke", "token", one.Refresh, "client_id", oauth.CLIClientID), invalidGrant)
		for _, token := range []string{one.Refresh, one.Refresh, two.Access, "unknown"} {
			w.wantOK(w.form("/revoke", "token", token))
		}
		w.wantCaller(one.Access, "unauthenticated")
		w.want("after its access token was revoked", w.refresh(two.Refresh), invalidGrant)
		w.wantCaller(three.Access, "ann")
	})
}

func TestAnOutageNeverEndsASignIn(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		old := w.signIn("ann")
		tokens, code := w.wantOK(w.refresh(old.Refresh)), w.code("ann")
		w.leaderless.Store(true)
		w.want("a refresh without a leader", w.refresh(tokens.Refresh), unavailable)
		w.want("a code without a leader", w.redeem(code), unavailable)
		w.want("an unknown token without a leader", w.refresh(firstRefreshToken(family{1}).encode()), unavailable)
		w.want("a revocation without a leader", w.form("/revoke", "token", tokens.Refresh), unavailable)
		w.wantCaller(tokens.Access, "ann")
		time.Sleep(10 * time.Minute)
		w.leaderless.Store(false)
		w.elected = time.Now()
		if retried := w.wantOK(w.refresh(old.Refresh)); retried.Refresh != tokens.Refresh {
			t.Errorf("a refresh whose response was lost in the outage: %+v", retried)
		}
		w.code("ann") // the provider confirms the user

		for _, outage := range []http.HandlerFunc{
			func(out http.ResponseWriter, _ *http.Request) {
				http.Error(out, `{"error":"invalid_grant"}`, http.StatusBadGateway)
			},
			func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		} {
			w.serveWeb(outage)
			time.Sleep(outageLimit - time.Minute)
			tokens = w.wantOK(w.refresh(tokens.Refresh))
			time.Sleep(2 * time.Minute)
			w.want("after four hours", w.refresh(tokens.Refresh), unavailable)
			w.serveWeb(nil)
			time.Sleep(2 * time.Minute)
			tokens = w.wantOK(w.refresh(tokens.Refresh))
		}
		w.provider.SetClient("gateway", "changed")
		time.Sleep(outageLimit + time.Minute)
		w.want("with a wrong client secret", w.refresh(tokens.Refresh), unavailable)
		if reuses := w.provider.Counts().Reuses; reuses > 0 {
			t.Errorf("the provider got %d spent tokens", reuses)
		}
	})
}

func TestTheIdentityProviderIsAskedAgain(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		w.provider.SetGroups("ann", "sales")
		editor, chat := w.signIn("ann"), w.signIn("ann")
		w.provider.SetGroups("ann", "legal")
		time.Sleep(14 * time.Minute)
		editor = w.wantOK(w.refresh(editor.Refresh))
		w.wantCaller(chat.Access, "ann sales")
		time.Sleep(2 * time.Minute)
		editor = w.wantOK(w.refresh(editor.Refresh))
		w.wantCaller(chat.Access, "ann legal")
		if w.wantOK(w.refresh(chat.Refresh)); w.provider.Counts().Refreshes != 1 {
			t.Errorf("two clients caused %+v", w.provider.Counts())
		}
		w.provider.RevokeUser("ann")
		time.Sleep(16 * time.Minute)
		w.want("a disabled user", w.refresh(editor.Refresh), invalidGrant)
		w.wantCaller(chat.Access, "unauthenticated")
		time.Sleep(time.Hour)
		w.wantCaller(w.signIn("ann").Access, "ann legal")
	})
}

func TestANewSignInDoesNotUndoARejection(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		stolen := w.signIn("ann")
		w.provider.RevokeUser("ann")
		w.provider.Intercept(func(out http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
			time.Sleep(2 * checkWait)
			next(out, r)
		})
		time.Sleep(16 * time.Minute)
		stolen = w.wantOK(w.refresh(stolen.Refresh)) // the check is still in progress
		time.Sleep(time.Minute)
		w.provider.Intercept(nil)
		w.wantCaller(stolen.Access, "unauthenticated")
		w.signIn("ann")
		w.want("a token from before the rejection", w.refresh(stolen.Refresh), invalidGrant)
	})
}

func TestOneConsentCreatesOneSignIn(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		w.signIn("ann")
		r, err := w.ParseRequest(t.Context(), w.query())
		w.check(err)
		redeem := func() reply {
			address, err := w.Approve(t.Context(), r, w.principal("ann"))
			w.check(err)
			back, _ := url.Parse(address)
			return w.redeem(back.Query().Get("code"))
		}
		w.wantOK(redeem())
		w.want("a second code", redeem(), invalidGrant)
	})
}

func TestSignInsExpire(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		w.editTokenResponses(func(_ url.Values, response map[string]any) { delete(response, "refresh_token") })
		unchecked := w.signIn("bob")
		w.provider.Intercept(nil)
		idle, busy := w.signIn("ann"), w.signIn("ann")
		time.Sleep(time.Hour)
		w.wantCaller(idle.Access, "unauthenticated")
		time.Sleep(uncheckedLimit - 90*time.Minute)
		if unchecked = w.wantOK(w.refresh(unchecked.Refresh)); unchecked.Seconds > 1800 {
			t.Errorf("a token outlasts its sign-in: %+v", unchecked)
		}
		time.Sleep(time.Hour)
		w.want("a user who cannot be checked", w.refresh(unchecked.Refresh), invalidGrant)
		for range 3 {
			time.Sleep(29 * 24 * time.Hour)
			busy = w.wantOK(w.refresh(busy.Refresh))
		}
		w.want("an idle sign-in", w.refresh(idle.Refresh), invalidGrant)
		time.Sleep(3 * 24 * time.Hour)
		w.want("after 90 days", w.refresh(busy.Refresh), invalidGrant)

		live := w.signIn("ann")
		ctx, stop := context.WithTimeout(t.Context(), record.SignInRetention+time.Minute)
		defer stop()
		w.check(w.Purge(ctx, 0))
		synctest.Wait()
		view, _, err := w.Read(t.Context(), raftnode.ReadOptions{Mode: raftnode.Any})
		w.check(err)
		defer view.Close()
		stored := 0
		for range view.SignIns(0, record.ID{}) {
			stored++
		}
		if u, _ := view.User(0, w.principal("ann")); stored != 1 || len(u.SignIns) != 1 {
			t.Errorf("after the purge: %d sign-ins, and %+v", stored, u)
		}
		w.wantOK(w.refresh(live.Refresh))
	})
}

func TestRefreshTokenFormat(t *testing.T) {
	first := refreshToken{family{1}, [32]byte{2}}
	got := strings.Join([]string{first.encode(), first.successor(record.ID{3}).encode(), first.family.signInID().String()}, "\n")
	golden(t, "refresh-token.txt", got)
}

func FuzzTokens(f *testing.F) {
	f.Add(firstRefreshToken(family{1}).encode())
	f.Add("mcpraft-refresh1.\n")
	f.Fuzz(func(t *testing.T, text string) {
		if token, ok := parseRefreshToken(text); ok && token.encode() != text {
			t.Errorf("%q is another spelling of %q", text, token.encode())
		}
		var c code
		_ = record.DecodeMessage([]byte(text), &c) // must not panic
	})
}
