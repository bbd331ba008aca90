package cluster

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

func TestRulesOnGroupPathsAndAbsentClaims(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, idp := logintest.StartSignInCluster(t, "access.mode=enforce", "auth.issuers.corp.claims.other=unit")
		c.AddOpen("wiki")
		fixture.AwaitListed(c.Cluster, 1)
		idp.SetGroups("ann", "/staff/sales", "*All")
		editor := c.RegisterClient("Editor")
		ann := editor.SignIn("ann")
		for _, pattern := range []string{"/staff/*", "/staff/**", "/staff/", "*", "staff/...", "/...", "/*/sales", "/staff..."} {
			if _, stderr, code := c.Run("auth", "grant", "user", "group:corp#"+pattern); code == 0 || !strings.Contains(stderr, "is not a pattern") {
				t.Errorf("a grant to %s: exit %d, %s", pattern, code, stderr)
			}
		}
		c.MustAll("auth grant auditor group:corp#*All", "auth grant user group:corp#/staff")
		if got := ann.Call(t.Context(), "wiki", "whoami"); strings.Contains(got, logintest.FromAnyone) {
			t.Errorf("a grant reaches a subgroup: %s", got)
		}
		c.MustAll("auth grant user group:corp#/staff/...")
		ann.Settles(t, "wiki", logintest.FromAnyone)
		c.MustAll("guardrails put outsiders --on server/wiki --who group:corp#/staff --action block")
		ann.Settles(t, "wiki", "parent groups")
		c.Says(0, "users show "+logintest.CorpID("ann"), "restricted as", "no value in the claim unit", "Add to ID token")
		clustertest.Eventually(t, "status names the claim", func() bool {
			stdout, _, _ := c.Run("status")
			return strings.Contains(stdout, "claim unit") && !strings.Contains(stdout, "claim groups")
		})
	})
}

func TestThePortalRepeatsAShortLoginWithOfflineAccess(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, _ := logintest.StartSignInCluster(t, "access.mode=open")
		var offline, withheld atomic.Bool
		var provider *oauthtest.Provider
		_, issuer := fakes.ServeAt(t, func(address string) http.HandlerFunc {
			provider = oauthtest.NewProvider(address, time.Hour)
			return func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/authorize" {
					offline.Store(r.URL.Query().Get("scope") == "profile offline_access")
					provider.ServeHTTP(w, r)
					return
				}
				usual, body := httptest.NewRecorder(), map[string]any{}
				provider.ServeHTTP(usual, r)
				_ = json.Unmarshal(usual.Body.Bytes(), &body)
				if body["scopes_supported"], body["scope"] = []string{"offline_access"}, "profile"; !offline.Load() {
					body["refresh_expires_in"] = 1800
				} else if withheld.Load() && r.URL.Path == "/token" {
					usual.Code, body = http.StatusBadRequest, map[string]any{"error": "not_allowed"}
				}
				oauthtest.Respond(w, usual.Code, body)
			}
		})
		_, server := fakes.ServeAt(t, func(address string) http.HandlerFunc {
			protected := oauthtest.NewServer(address, issuer, provider.Verify, oauthtest.Streamable(true))
			return func(w http.ResponseWriter, r *http.Request) {
				if strings.HasPrefix(r.URL.Path, "/.well-known/") {
					oauthtest.Respond(w, http.StatusOK, map[string]any{"resource": address, "authorization_servers": []string{issuer}})
				} else {
					protected.ServeHTTP(w, r)
				}
			}
		})
		c.Must("upstreams", "add", "desk", server+"/mcp", "--login", "personal", "--wait", "0")
		for _, name := range []string{"ann", "bob"} {
			user := c.RegisterClient("Editor").SignIn(name)
			withheld.Store(name == "bob")
			if user.Connect("desk"); !offline.Load() {
				t.Errorf("the last login of %s did not ask for offline_access and the default scope", name)
			}
			user.Wants(t, "desk", "")
		}
	})
}
