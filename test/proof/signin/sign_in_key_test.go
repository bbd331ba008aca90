package signin

import (
	"bytes"
	"cmp"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// watchClient starts a proxy for the provider at addr, which fails the test if a request has a client secret.
// accepted counts the provider's successful responses to a grant type, or to "revocation".
func watchClient(t *testing.T, addr string) (issuer string, accepted func(string) int) {
	var mu sync.Mutex
	counts := make(map[string]int)
	_, address := fakes.ServeAt(t, func(string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			r.Body = io.NopCloser(bytes.NewReader(body))
			form, _ := url.ParseQuery(string(body))
			if _, _, basic := r.BasicAuth(); basic || form.Has("client_secret") {
				t.Errorf("%s received a client secret", r.URL.Path)
			}
			proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
			proxy.ModifyResponse = func(res *http.Response) error {
				mu.Lock()
				defer mu.Unlock()
				if res.StatusCode == http.StatusOK && form.Has("client_assertion") {
					counts[cmp.Or(form.Get("grant_type"), "revocation")]++
				}
				return nil
			}
			proxy.ServeHTTP(w, r)
		}
	})
	return address, func(kind string) int {
		mu.Lock()
		defer mu.Unlock()
		return counts[kind]
	}
}

func TestSignInWithAPrivateKeyAtTheOfficialProvider(t *testing.T) {
	script, addr, key := logintest.SignInFile(t, "identity.mjs"), clustertest.FreeAddrs(t, 1)[0], oauthtest.NewClientKey()
	c := logintest.NewSignInCluster(t)
	issuer, accepted := watchClient(t, addr)
	procs.StartProgram(t, "oidc-provider", t.TempDir(), nodejs.Binary(t), script, issuer, procs.PortOf(addr), c.URL+"/connections/-/callback", key.PublicPEM())
	procs.AwaitListener(t, addr)
	c.WriteFile("corp.pem", key.PEM())
	c.StartWithAssertion(issuer, "private_key_file="+filepath.Join(c.Dir, "corp.pem"))

	ann := c.RegisterClient("Editor").SignIn("ann")
	for _, node := range c.Nodes {
		ann.Client.Endpoint.TokenURL = "http://" + node.MCP + "/token"
		before := accepted("refresh_token")
		clustertest.Eventually(t, "a refresh at the provider", func() bool {
			if got := ann.Refresh(); got != "ok" {
				t.Fatalf("the refresh at %s: %s", node.MCP, got)
			}
			return accepted("refresh_token") > before
		})
	}
	c.Must("auth", "sign-out", logintest.CorpID("ann"))
	clustertest.Eventually(t, "a revocation at the provider", func() bool { return accepted("revocation") > 0 })
	if got := ann.Refresh(); got != "invalid_grant" {
		t.Errorf("the refresh after the sign-out: %s", got)
	}

	for text, want := range map[string]string{
		key.PEM():                      "does not reject the client",
		oauthtest.NewClientKey().PEM(): "rejects the client web",
		key.PEM() + key.Certificate(time.Now().Add(-time.Hour)): "the certificate of auth.issuers.corp.login.private_key_file expired",
	} {
		if c.WriteFile("corp.pem", text); !strings.Contains(c.Doctor(), want) {
			t.Errorf("doctor does not report %q:\n%s", want, c.Doctor())
		}
	}
}
