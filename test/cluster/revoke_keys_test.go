package cluster

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// A frozenJar ignores new cookies, so that one node cannot delete a cookie before the next node sees it.
type frozenJar struct{ http.CookieJar }

func (frozenJar) SetCookies(*url.URL, []*http.Cookie) {}

func TestRevokedKeysEndSessionsOnEveryNode(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		p, c := fakes.StartIDP(t, ""), clustertest.New(t, "e2e", 3)
		c.Settings = append(p.Settings(), "auth.issuers.corp.console.client_id=mcpraft-console")
		c.StartAll()
		_, address := fakes.ServeAt(t, func(address string) http.HandlerFunc {
			verify := func(token string) (user, scope string) {
				return map[string]string{"stored-secret": "gateway"}[token], ""
			}
			return oauthtest.NewServer(address, "", verify, fakes.Stateful(t)).ServeHTTP
		})
		secret := filepath.Join(t.TempDir(), "secret")
		if err := os.WriteFile(secret, []byte("stored-secret"), 0o600); err != nil {
			t.Fatal(err)
		}
		c.Must("credentials", "add", "wiki", "--value-file", secret)
		c.Must("upstreams", "add", "wiki", address+"/mcp", "--credential", "wiki")
		fixture.AwaitListed(c, 1)
		token := strings.TrimSpace(c.Must("token", "create", "ci", "--admin"))
		connect := func(n *clustertest.Node) *goclient.Session {
			return goclient.Connect(t, "ci", "http://"+n.MCP+"/mcp", token, goclient.LegacyEra)
		}

		ann := newBrowser(t)
		resp, err := ann.http.Get("http://" + c.Nodes[0].Admin + "/console/login/corp")
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		fragment, _ := url.PathUnescape(resp.Request.URL.Fragment)
		ann.signIn(c.Nodes[0], `{"code":"`+strings.TrimPrefix(fragment, "code=")+`"}`)
		ann.http.Jar = frozenJar{ann.http.Jar}
		session := map[string]string{"Authorization": "Bearer " + token, "Mcp-Session-Id": connect(c.Nodes[0]).ID()}
		want := func(login, ping int) {
			t.Helper()
			for _, n := range c.Nodes {
				resp, err := goclient.Post(c, "http://"+n.MCP+"/mcp", session, `{"jsonrpc":"2.0","id":1,"method":"ping"}`)
				if err != nil {
					t.Fatal(err)
				}
				resp.Body.Close()
				if _, status := ann.me(n); status != login || resp.StatusCode != ping {
					t.Errorf("%s responds to the login with %d and to the session with %d, want %d and %d", n.Admin, status, resp.StatusCode, login, ping)
				}
				if got, err := connect(n).Call(t.Context(), "wiki__whoami", nil); got != "gateway" {
					t.Errorf("a call with the stored credential returned %q, %v", got, err)
				}
			}
		}

		c.Must("keys", "rotate") // --revoke must not wait for this rotation
		c.Says(2, "keys rotate --revoke", "add --yes")
		want(http.StatusOK, http.StatusOK)
		c.Says(0, "keys rotate --revoke --yes", "revoked all earlier keys")
		time.Sleep(time.Second)
		want(http.StatusUnauthorized, http.StatusNotFound)
	})
}

func TestRevokedKeysDoNotReapplyTheStateDirectory(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := fixture.StartStateCluster(t, 1)
		c.ForceDrift(0)
		before := c.Must("export")
		c.Must("keys", "rotate", "--revoke", "--yes")
		time.Sleep(time.Minute)
		if after := c.Must("export"); after != before {
			t.Errorf("the revocation changed the configuration from\n%s\nto\n%s", before, after)
		}
	})
}
