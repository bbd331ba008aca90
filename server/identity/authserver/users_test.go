package authserver

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// withUsers is like inWorld, for a cluster that also accepts the provider's JWTs.
func withUsers(t *testing.T, issuer auth.Issuer, test func(*testing.T, *world)) {
	issuer.Audiences = []string{"gw"}
	inWorld(t, issuer, test)
}

func (w *world) jwtOf(subject string, claims jwt.MapClaims) string {
	claims["iss"], claims["aud"], claims["sub"], claims["exp"] = w.issuer.Issuer, "gw", subject, time.Now().Add(time.Hour).Unix()
	return w.provider.Sign(claims)
}

func (w *world) authenticated(token string) exchange.Caller {
	w.t.Helper()
	c, err := w.auth.Authenticate(w.t.Context(), "", token, "/mcp")
	w.check(err)
	return c
}

func TestCutoffsEndTheCredentialsThatPrecedeThem(t *testing.T) {
	for name, c := range map[string]struct {
		command func(record.Principal) fsm.Command
		ends    string
	}{
		"sign-out":             {func(p record.Principal) fsm.Command { return &fsm.SignOutUser{User: p} }, "sign-in browser"},
		"sign-out of browsers": {func(p record.Principal) fsm.Command { return &fsm.SignOutUser{User: p, BrowserOnly: true} }, "browser"},
		"block": {func(p record.Principal) fsm.Command {
			return &fsm.ChangeAccess{PutBlocks: []record.Block{{Subject: record.UserOf(p).String()}}}
		}, "sign-in browser"},
		"sign-out of all": {func(p record.Principal) fsm.Command { return &fsm.SignOutUser{User: p, All: true} }, "sign-in browser jwt undated api"},
		"offboarding":     {func(p record.Principal) fsm.Command { return &fsm.ChangeAccess{Revoke: &p} }, "sign-in browser jwt undated api"},
	} {
		t.Run(name, func(t *testing.T) {
			withUsers(t, corp, func(t *testing.T, w *world) {
				id, _, err := w.identify("ann")
				w.check(err)
				ann := id.Caller.Principal
				secret, err := w.auth.Keys().NewToken("laptop")
				w.check(err)
				w.Must(t, node, &fsm.PutToken{Token: record.Token{Name: "laptop", Hash: secret.Hash, KeyID: secret.KeyID, Principal: ann}})
				signIn, code := w.signIn("ann"), w.code("ann")
				tokens := map[string]string{
					"sign-in": signIn.Access, "browser": id.Credentials, "api": secret.Text,
					"jwt": w.jwtOf(ann.Subject, jwt.MapClaims{"iat": time.Now().Unix()}), "undated": w.jwtOf(ann.Subject, jwt.MapClaims{}),
				}
				for _, token := range tokens {
					w.authenticated(token) // fills the cache
				}
				w.Must(t, node, c.command(ann))
				again, _, err := w.identify("ann") // must not revive anything
				w.check(err)
				w.authenticated(again.Credentials)
				for kind, token := range tokens {
					if ended := w.caller(token) == "unauthenticated"; ended != strings.Contains(c.ends, kind) {
						t.Errorf("%s: ended = %t", kind, ended)
					}
				}
				if strings.Contains(c.ends, "sign-in") {
					w.want("an earlier code", w.redeem(code), invalidGrant)
					w.want("an earlier refresh token", w.refresh(signIn.Refresh), invalidGrant)
				}
				w.signIn("ann")
				time.Sleep(time.Minute)
				w.authenticated(w.jwtOf(ann.Subject, jwt.MapClaims{"iat": time.Now().Unix()}))
			})
		})
	}
}

// The router uses Cutoffs for a running call whose token has expired.
func TestCutoffsIncludeTheRevocationOfOneCredential(t *testing.T) {
	withUsers(t, corp, func(t *testing.T, w *world) {
		secret, err := w.auth.Keys().NewToken("ci")
		w.check(err)
		w.Must(t, node, &fsm.PutToken{Token: record.Token{
			Name: "ci", Hash: secret.Hash, KeyID: secret.KeyID, Principal: record.Principal{Issuer: record.TokenIssuer, Subject: "ci"}, Expires: record.LogTimeAt(time.Now().Add(time.Hour)),
		}})
		access := w.signIn("ann").Access
		opened, err := w.auth.OpenAccessToken(access)
		w.check(err)
		for token, revoke := range map[string]fsm.Command{secret.Text: &fsm.RevokeToken{Name: "ci"}, access: &fsm.EndSignIns{IDs: []record.ID{opened.SignIn}}} {
			c := w.authenticated(token)
			_, err := c.Cutoffs.Check(t.Context(), c)
			w.check(err)
			w.Must(t, node, revoke)
			if _, err := c.Cutoffs.Check(t.Context(), c); err == nil {
				t.Errorf("the credential survived %T", revoke)
			}
		}
	})
}

func TestOnlyTheOwnerOfAVerifiedAddressMatchesGrants(t *testing.T) {
	withUsers(t, corp, func(t *testing.T, w *world) {
		const address = "kim@example.org"
		expect := func(subject, email string, verified any, granted string, restricted bool) exchange.Caller {
			t.Helper()
			time.Sleep(time.Second)
			c := w.authenticated(w.jwtOf(subject, jwt.MapClaims{"iat": time.Now().Unix(), "email": email, "email_verified": verified}))
			has := false
			for _, h := range c.Addresses {
				has = has || h == record.AddressOf(corp.Issuer, address)
			}
			if c.Email != granted || has != restricted {
				t.Errorf("%s with %s: grants match %q, restrictions match = %t", subject, email, c.Email, has)
			}
			return c
		}
		w.leaderless.Store(true)
		first := expect("1", "Kim@Example.org", true, address, true)
		w.leaderless.Store(false)
		w.Must(t, node, &fsm.ObserveUsers{Observations: []fsm.Observation{{User: first.Principal, Identity: *first.Identity}}})
		expect("2", address, true, "", true)
		expect("3", address, false, "", false)
		expect("3", address, nil, "", false)
		expect("4", "\u212aim@example.org", true, "\u212aim@example.org", false)
		expect("1", address, nil, address, true)
		expect("1", "new@example.org", "true", "new@example.org", true)
	})
}

func TestUserInfoDoesNotVerifyAnotherAddress(t *testing.T) {
	for _, issuer := range []auth.Issuer{corp, {Name: "corp", Issuer: corp.Issuer, Groups: "missing"}} {
		withUsers(t, issuer, func(t *testing.T, w *world) {
			w.provider.EditClaims(func(kind string, claims jwt.MapClaims) {
				delete(claims, "email_verified")
				delete(claims, "name")
				if claims["email"] = "boss@example.org"; kind == oauthtest.UserInfo {
					claims["email"], claims["email_verified"], claims["name"] = "ann@example.org", true, "\u202eAnn\x1b\n Lee"
				}
			})
			id, _, err := w.identify("ann")
			if w.check(err); id.Caller.Email != "" || id.Profile.Identity.Name != "Ann Lee" {
				t.Errorf("got the address %q and the identity %+v", id.Caller.Email, id.Profile.Identity)
			}
		})
	}
}

func TestAnAddressAsSubjectAdmitsOneAccountUntilItIsReleased(t *testing.T) {
	issuer := corp
	issuer.Subject = "email"
	withUsers(t, issuer, func(t *testing.T, w *world) {
		verified := false
		w.provider.EditClaims(func(_ string, claims jwt.MapClaims) {
			claims["email"], claims["email_verified"] = "sam@example.org", verified
		})
		if _, _, err := w.identify("first"); err == nil {
			t.Error("an unverified address signed in")
		}
		verified = true
		first, _, err := w.identify("first")
		w.check(err)
		for _, sub := range []string{"second", "sam@example.org"} {
			if _, _, err := w.identify(sub); err == nil {
				t.Errorf("the account %s signed in", sub)
			}
		}
		w.Must(t, node, &fsm.ReleaseAddress{Email: "sam@example.org", From: first.Caller.Principal})
		_, _, err = w.identify("second")
		w.check(err)
		w.wantCaller(first.Credentials, "unauthenticated")
	})
}

func TestAnIssuerIDOutlivesItsURL(t *testing.T) {
	issuer := corp
	issuer.ID = "https://old.example"
	withUsers(t, issuer, func(t *testing.T, w *world) {
		for _, token := range []string{w.signIn("ann").Access, w.jwtOf("1", jwt.MapClaims{})} {
			if got := w.authenticated(token).Principal.Issuer; got != issuer.ID {
				t.Errorf("the user's issuer is %s", got)
			}
		}
	})
}

func TestAnOldJWTDoesNotLiftARejection(t *testing.T) {
	withUsers(t, corp, func(t *testing.T, w *world) {
		signIn := w.signIn("ann")
		subject := w.authenticated(signIn.Access).Principal.Subject
		undated := w.jwtOf(subject, jwt.MapClaims{})
		w.serveWeb(func(out http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodPost {
				w.serveProvider(out, r)
				return
			}
			out.Header().Set("Content-Type", "application/json")
			out.WriteHeader(http.StatusBadRequest)
			_, _ = out.Write([]byte(`{"error":"invalid_grant"}`))
		})
		time.Sleep(20 * time.Minute)
		w.want("a refresh", w.refresh(signIn.Refresh), invalidGrant)
		w.serveWeb(nil)
		for range 2 {
			time.Sleep(time.Minute)
			if !w.authenticated(undated).Delegated {
				t.Error("a JWT without iat reaches the user's accounts")
			}
			w.commitObserved()
		}
	})
}

func TestUserInfoCanMarkASubjectAsUnverified(t *testing.T) {
	for _, trust := range []bool{false, true} {
		withUsers(t, auth.Issuer{Name: "corp", Issuer: corp.Issuer, Subject: "email", TrustEmail: trust}, func(t *testing.T, w *world) {
			w.provider.EditClaims(func(kind string, claims jwt.MapClaims) {
				claims["groups"], claims["email"], claims["email_verified"] = []string{"staff"}, "boss@example.org", false
				if kind != oauthtest.UserInfo {
					delete(claims, "email_verified")
				}
			})
			if _, _, err := w.identify("ann"); err == nil {
				t.Errorf("an unverified address signed in with trust_email = %t", trust)
			}
		})
	}
}

func TestAnAddressAsSubjectAdmitsOneAccountPerClient(t *testing.T) {
	withUsers(t, auth.Issuer{Name: "corp", Issuer: corp.Issuer, Subject: "email"}, func(t *testing.T, w *world) {
		for _, c := range []struct {
			client, sub string
			accepted    bool
		}{{"a", "1", true}, {"b", "2", true}, {"a", "3", false}, {"b", "1", false}, {"a", "1", true}, {"gateway", "4", true}, {"", "5", false}} {
			token := w.jwtOf(c.sub, jwt.MapClaims{"azp": c.client, "email": "sam@example.org"})
			if got := w.caller(token); (got != "unauthenticated") != c.accepted {
				t.Errorf("%+v: got %s", c, got)
			}
			w.commitObserved()
		}
	})
}

func TestABlockedLoginClaimsItsAddress(t *testing.T) {
	withUsers(t, corp, func(t *testing.T, w *world) {
		w.provider.EditClaims(func(_ string, claims jwt.MapClaims) {
			claims["email"], claims["email_verified"] = "eve@example.org", true
		})
		w.blocked.Store(true)
		_, _, _ = w.identify("eve")
		if len(w.observed) != 1 || w.observed[0].Identity.VerifiedEmail() != "eve@example.org" {
			t.Errorf("observed %+v", w.observed)
		}
	})
}

func TestABlockOfAnAddressSignsOutEveryHolder(t *testing.T) {
	withUsers(t, corp, func(t *testing.T, w *world) {
		w.provider.EditClaims(func(_ string, claims jwt.MapClaims) {
			claims["email"], claims["email_verified"] = "sam@example.org", true
		})
		owner, other := w.signIn("old"), w.signIn("new")
		w.Must(t, node, &fsm.ChangeAccess{PutBlocks: []record.Block{{Subject: "email:" + corp.Issuer + "#sam@example.org"}}})
		w.wantCaller(owner.Access, "unauthenticated")
		w.wantCaller(other.Access, "unauthenticated")
	})
}

func TestNamesLoseBlankCharacters(t *testing.T) {
	const name = "Al\u3164\u115f\u1160\uffa0\u034f\u17b4\u2800ice"
	withUsers(t, corp, func(t *testing.T, w *world) {
		i := w.authenticated(w.jwtOf("1", jwt.MapClaims{"name": name, "email": name + "@example.org"})).Identity
		if i.Name != "Alice" || i.Email != "" || cleanName(name) != "Alice" {
			t.Errorf("got %+q, %+q and the client name %+q", i.Name, i.Email, cleanName(name))
		}
	})
}
