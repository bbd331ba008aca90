package authserver

import (
	"context"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

var enterprise = auth.Issuer{Name: "corp", Issuer: corp.Issuer, Groups: "groups", Audiences: []string{gateway}, IDJAG: true}

// jagClaims returns the claims of a valid ID-JAG for Ann, with changes. A nil value removes a claim.
func (w *world) jagClaims(changes jwt.MapClaims) jwt.MapClaims {
	claims := jwt.MapClaims{
		"iss": w.issuer.Issuer, "aud": gateway, "sub": oauthtest.Subject("ann"), "client_id": "agent", "jti": "j", "groups": []string{"staff"},
		"email": "ann@example.org", "email_verified": true, "iat": time.Now().Unix(), "exp": time.Now().Add(5 * time.Minute).Unix(),
	}
	maps.Copy(claims, changes)
	maps.DeleteFunc(claims, func(_ string, value any) bool { return value == nil })
	return claims
}

func (w *world) jag(changes jwt.MapClaims) string {
	return w.provider.SignAs(oauthtest.IDJAGType, w.jagClaims(changes))
}

func (w *world) redeemJAG(assertion string, pairs ...string) reply {
	return w.form("/token", append([]string{"grant_type", auth.IDJAGGrantType, "client_id", "agent", "client_secret", "agent-secret", "assertion", assertion}, pairs...)...)
}

// wantRejection checks the error code of r, and the reason that the audit log gets.
func (w *world) wantRejection(what string, r reply, code, reason string) {
	w.t.Helper()
	e := w.exchanges[len(w.exchanges)-1]
	why := exchange.RejectionOf(e.Err)
	if r.Error != code || r.status/100 != 4 || r.Access != "" || why == nil || why.Reason != reason || e.Caller.Principal.Subject != "" {
		w.t.Errorf("%s: got %+v and %+v, want %s and %s", what, r, why, code, reason)
	}
}

func TestAnIDJAGYieldsATokenOnlyForMCP(t *testing.T) {
	inWorld(t, enterprise, func(t *testing.T, w *world) {
		commits, assertion := len(w.Log()), w.jag(jwt.MapClaims{"aud": []string{gateway + "/"}, "azp": "other"})
		w.wantOK(w.redeemJAG(assertion))
		r := w.wantOK(w.redeemJAG(assertion))
		if c := w.authenticated(r.Access); c.ClientID != "agent" || !c.SignedIn || c.GroupsUnknown || c.Email != "ann@example.org" || r.Refresh != "" || len(w.Log()) != commits {
			t.Errorf("%+v is %+v", r, c)
		}
		if len(w.exchanges) != 2 || w.exchanges[1].Err != nil || w.exchanges[1].Caller.Principal != w.principal("ann") {
			t.Errorf("audited: %+v", w.exchanges)
		}
		if _, err := w.auth.AuthenticateAdmin(t.Context(), r.Access); fault.Of(err) != fault.Forbidden {
			t.Errorf("at the admin API: %v", err)
		}
		w.wantCaller(assertion, "unauthenticated")
		w.wantCaller(r.Access, "ann staff")
		if c := w.authenticated(w.wantOK(w.redeemJAG(w.jag(jwt.MapClaims{"groups": nil}))).Access); !c.GroupsUnknown {
			t.Errorf("without the claim, the groups are known: %v", c.Groups)
		}
		w.want("a revocation", w.form("/revoke", "client_id", "public", "token", r.Access), "unsupported_token_type")
		time.Sleep(time.Duration(r.Seconds) * time.Second)
		w.wantCaller(r.Access, "unauthenticated")
	})
}

func TestEachWrongIDJAGHasItsErrorAndReason(t *testing.T) {
	issuer := enterprise
	issuer.Require = []string{"staff"}
	inWorld(t, issuer, func(t *testing.T, w *world) {
		for _, c := range []struct {
			claim        string
			value        any
			code, reason string
		}{
			{"iss", "https://other.example", invalidGrant, "issuer"},
			{"aud", gateway + "/mcp", invalidGrant, "audience"},
			{"aud", []string{gateway, "https://other.example"}, invalidGrant, "audience"},
			{"aud", nil, invalidGrant, "audience"},
			{"client_id", "public", invalidGrant, "client_id"},
			{"client_id", nil, invalidGrant, "client_id"},
			{"exp", time.Now().Add(-time.Minute).Unix(), invalidGrant, "expired"},
			{"iat", time.Now().Add(-16 * time.Minute).Unix(), invalidGrant, "expired"},
			{"iat", time.Now().Add(time.Minute).Unix(), invalidGrant, "not_yet_valid"},
			{"exp", nil, invalidGrant, "claims"},
			{"iat", nil, invalidGrant, "claims"},
			{"iat", 0, invalidGrant, "claims"},
			{"jti", nil, invalidGrant, "claims"},
			{"sub", nil, invalidGrant, "claims"},
			{"cnf", map[string]string{"jkt": "k"}, invalidGrant, "claims"},
			{"groups", []string{"guests"}, invalidGrant, "require"},
			{"groups", nil, invalidGrant, "require"},
			{"resource", "https://other.example/mcp", invalidTarget, "resource"},
			{"resource", []string{}, invalidTarget, "resource"},
			{"resource", 7, invalidTarget, "resource"},
		} {
			w.wantRejection(c.claim, w.redeemJAG(w.jag(jwt.MapClaims{c.claim: c.value})), c.code, c.reason)
		}
		w.wantRejection("an access token", w.redeemJAG(w.provider.Sign(w.jagClaims(nil))), invalidGrant, "format")
		w.wantRejection("another key", w.redeemJAG(oauthtest.NewProvider(issuer.Issuer, 0).SignAs(oauthtest.IDJAGType, w.jagClaims(nil))), invalidGrant, "signature")
		w.wantRejection("no assertion", w.redeemJAG(""), invalidRequest, "request")
		w.wantRejection("a wrong secret", w.redeemJAG(w.jag(nil), "client_secret", "wrong"), invalidClient, "client")
		for id, code := range map[string]string{w.clientID: unauthorizedClient, oauth.CLIClientID: unauthorizedClient, "unknown": invalidClient} {
			w.wantRejection(id, w.redeemJAG(w.jag(jwt.MapClaims{"client_id": publicID(id)}), "client_id", id), code, "client")
		}
		if len(w.observed) > 0 {
			t.Errorf("a rejected ID-JAG has recorded a user: %+v", w.observed)
		}
		w.blocked.Store(true)
		w.wantRejection("a block", w.redeemJAG(w.jag(nil)), invalidGrant, "blocked")
	})
}

func TestAClientWithADocumentRedeemsIDJAGs(t *testing.T) {
	inWorld(t, enterprise, func(t *testing.T, w *world) {
		const site = "https://agent.example"
		w.serveWeb(func(out http.ResponseWriter, r *http.Request) {
			switch r.URL.String() {
			case site + "/public":
				oauthtest.Respond(out, http.StatusOK, map[string]any{"client_id": site + "/public"})
			case site + "/key":
				oauthtest.Respond(out, http.StatusOK, map[string]any{"client_id": site + "/key", "token_endpoint_auth_method": "private_key_jwt"})
			case site + "/down":
				out.WriteHeader(http.StatusBadGateway)
			default:
				w.serveProvider(out, r)
			}
		})
		redeem := func(id string) reply { return w.redeemJAG(w.jag(jwt.MapClaims{"client_id": id}), "client_id", id) }
		w.wantCaller(w.wantOK(redeem(site+"/public")).Access, "ann staff")
		w.wantRejection("a client with a key", redeem(site+"/key"), invalidClient, "client")
		w.want("an outage", redeem(site+"/down"), unavailable)
	})
}

func TestARequestOnlyNarrowsAnIDJAG(t *testing.T) {
	inWorld(t, enterprise, func(t *testing.T, w *world) {
		const all, crm = "/mcp", "/servers/crm/mcp"
		for _, c := range []struct {
			resource        any
			requested, want string
		}{
			{nil, "", all + crm},
			{gateway, gateway + crm, crm},
			{gateway + all, "", all},
			{[]string{gateway + all, gateway + crm, "https://other.example"}, "", all + crm},
			{[]string{gateway + all, gateway + crm}, gateway + crm, crm},
			{gateway + crm, gateway + all, invalidTarget},
			{gateway + crm, gateway, invalidTarget},
			{nil, "https://other.example", invalidTarget},
		} {
			r := w.redeemJAG(w.jag(jwt.MapClaims{"resource": c.resource}), "resource", c.requested)
			var got strings.Builder
			got.WriteString(r.Error)
			for _, endpoint := range []string{all, crm} {
				if _, err := w.auth.Authenticate(t.Context(), "", r.Access, endpoint); err == nil {
					got.WriteString(endpoint)
				}
			}
			if got.String() != c.want {
				t.Errorf("%+v: got %s", c, got.String())
			}
		}
		for _, c := range [][3]string{{"write admin", "", "write"}, {"write", "write other", "write"}, {"write", "other", ""}, {"", "write", ""}} {
			r := w.wantOK(w.redeemJAG(w.jag(jwt.MapClaims{"scope": c[0]}), "scope", c[1]))
			if got := strings.Join(w.authenticated(r.Access).Scopes, " "); got != c[2] || r.Scope != got {
				t.Errorf("%q: the token has %q, and the response %q", c, got, r.Scope)
			}
		}
	})
}

func TestCutoffsEndAnIDJAGAndItsToken(t *testing.T) {
	issuer := enterprise
	issuer.Subject = "oid"
	ann := record.Principal{Issuer: issuer.Issuer, Subject: "o1"}
	command := func(c fsm.Command) func(*world) { return func(w *world) { w.Must(w.t, node, c) } }
	block := func(subject string) func(*world) { // w.blocked stays false, as after an unblock
		return command(&fsm.ChangeAccess{PutBlocks: []record.Block{{Subject: subject}}})
	}
	for name, end := range map[string]func(*world){
		"sign-out":         command(&fsm.SignOutUser{User: ann}),
		"revocation":       command(&fsm.SignOutUser{User: ann, All: true}),
		"block":            block(record.UserOf(ann).String()),
		"block by address": block("email:" + issuer.Issuer + "#ann@example.org"),
		"block of client":  block("client:" + issuer.Issuer + "#agent"),
		"former ID":        func(w *world) { w.Must(w.t, node, &fsm.SignOutUser{User: w.principal("ann")}) },
		"restore": func(w *world) {
			w.Must(w.t, node, &fsm.PutMember{Member: record.Member{Node: "n1", Disk: record.ID{1}, Process: record.ID{2}, PeerAddr: "n:1", Supports: fsm.MaxVersion}})
			w.restore()
			w.check(w.restored.Load().Machine.Recover(fsm.Recovery{Now: record.LogTimeAt(time.Now())}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, issuer, func(t *testing.T, w *world) {
				time.Sleep(time.Minute)
				fresh := func() string {
					return w.jag(jwt.MapClaims{"oid": ann.Subject, "exp": time.Now().Add(24 * time.Hour).Unix()})
				}
				assertion := fresh()
				token := w.wantOK(w.redeemJAG(assertion)).Access
				w.commitObserved()
				w.wantCaller(token, "o1 staff")
				end(w)
				w.wantCaller(token, "unauthenticated")
				w.wantRejection("the old ID-JAG", w.redeemJAG(assertion), invalidGrant, "revoked")
				time.Sleep(auth.MaxLeeway)
				w.wantCaller(w.wantOK(w.redeemJAG(fresh())).Access, "o1 staff")
			})
		})
	}
}

func TestAnIDJAGIsNoRefreshToken(t *testing.T) {
	inWorld(t, enterprise, func(_ *testing.T, w *world) {
		assertion := w.jag(jwt.MapClaims{"exp": time.Now().AddDate(5, 0, 0).Unix()})
		time.Sleep(auth.DefaultCheckInterval)
		w.wantOK(w.redeemJAG(assertion))
		time.Sleep(auth.MaxLeeway + time.Second)
		w.wantRejection("an old ID-JAG", w.redeemJAG(assertion), invalidGrant, "expired")
	})
}

func TestAChangedConfigurationEndsTheTokenForAnIDJAG(t *testing.T) {
	inWorld(t, enterprise, func(t *testing.T, w *world) {
		token := w.wantOK(w.redeemJAG(w.jag(nil))).Access
		for name, change := range map[string]func(*auth.Options){
			"none":    func(*auth.Options) {},
			"id_jag":  func(o *auth.Options) { o.Issuers[0].IDJAG = false },
			"subject": func(o *auth.Options) { o.Issuers[0].Subject = "oid" },
			"issuer":  func(o *auth.Options) { o.Issuers[0].Issuer = "https://other.example" },
			"client":  func(o *auth.Options) { o.SignIn.Clients = o.SignIn.Clients[1:] },
		} {
			options := w.options
			options.Issuers = slices.Clone(options.Issuers)
			change(&options)
			restarted := w.newAuth(options)
			ctx, stop := context.WithCancel(t.Context())
			var running sync.WaitGroup
			running.Go(func() { _ = restarted.Keys().Run(ctx) })
			w.check(restarted.Keys().Ready(ctx))
			if _, err := restarted.Authenticate(ctx, "", token, "/mcp"); (fault.Of(err) == fault.Unauthenticated) == (name == "none") {
				t.Errorf("change of %s: %v", name, err)
			}
			stop()
			running.Wait()
		}
	})
}

func TestIDJAGsNeedTheSetting(t *testing.T) {
	for _, issuer := range []auth.Issuer{corp, enterprise} {
		inWorld(t, issuer, func(t *testing.T, w *world) {
			metadata, want := httptest.NewRecorder(), issuer.IDJAG
			w.auth.Metadata().ServeHTTP(metadata, httptest.NewRequest(http.MethodGet, gateway+"/.well-known/oauth-authorization-server", nil))
			if text := metadata.Body.String(); strings.Contains(text, auth.IDJAGGrantType) != want || strings.Contains(text, "grant-profile:id-jag") != want {
				t.Errorf("the metadata is %s", text)
			}
			if r := w.redeemJAG(w.jag(nil)); want {
				w.wantOK(r)
			} else {
				w.want("the grant", r, unsupportedGrant)
			}
		})
	}
}

func TestTheDirectoryAppliesToIDJAGs(t *testing.T) {
	issuer := enterprise
	issuer.Require, issuer.Claims, issuer.SCIM = []string{"sales"}, []string{"site"}, &auth.SCIM{Groups: auth.SCIMGroupsByName}
	inWorld(t, issuer, func(t *testing.T, w *world) {
		time.Sleep(time.Minute)
		ann, sales := fsm.DirectoryRef{Issuer: issuer.Issuer, ID: record.ID{1}}, fsm.DirectoryRef{Issuer: issuer.Issuer, ID: record.ID{2}}
		assertion := w.jag(jwt.MapClaims{"groups": nil, "site": "oslo"})
		w.wantRejection("before provisioning", w.redeemJAG(assertion), invalidGrant, "require")
		w.Must(t, node, &fsm.PutDirectoryUser{User: ann, Subject: oauthtest.Subject("ann"), Active: true, Names: record.DirectoryNames{UserName: "ann"}})
		w.Must(t, node, &fsm.PutDirectoryGroup{Group: record.DirectoryGroup{Issuer: sales.Issuer, ID: sales.ID, DisplayName: "sales"}})
		w.Must(t, node, &fsm.AddDirectoryMembers{Group: sales, Users: []record.ID{ann.ID}})
		token := w.wantOK(w.redeemJAG(assertion)).Access
		if w.wantCaller(token, "ann sales,site=oslo"); w.authenticated(token).GroupsUnknown {
			t.Error("the directory has the groups, but they are unknown")
		}
		if !w.authenticated(w.wantOK(w.redeemJAG(w.jag(nil))).Access).GroupsUnknown {
			t.Error("the claim site is missing, but the groups are known")
		}
		w.Must(t, node, &fsm.DeactivateDirectoryUser{User: ann})
		w.wantCaller(token, "forbidden")
		w.wantRejection("after a deactivation", w.redeemJAG(assertion), invalidGrant, "blocked")
	})
}
