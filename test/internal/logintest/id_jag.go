package logintest

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// A Vendor is an MCP server with an authorization server that redeems the ID-JAGs of an identity provider.
type Vendor struct {
	fakes.Provider
	Server  *oauthtest.Server
	Address string // of Server
	Flags   string // that select ID-JAGs with the gateway's client
}

// StartVendor starts a Vendor that trusts idp, and whose access tokens have the given lifetime.
func (c *SignInCluster) StartVendor(idp fakes.Provider, lifetime time.Duration) Vendor {
	const secret = oauthtest.SecretPrefix + "vendor"
	v := Vendor{Provider: fakes.StartProvider(c.T, lifetime), Flags: "--login exchange --client-id web --client-secret-file " + filepath.Join(c.Dir, "vendor.secret")}
	v.SetClient("web", secret)
	v.Trust(idp.Provider)
	c.WriteFile("vendor.secret", secret)
	v.Server, v.Address = v.Protect(c.T, oauthtest.Streamable(true))
	return v
}

// EnterpriseScenario is the conformance suite's scenario for enterprise-managed authorization.
const EnterpriseScenario = "auth/enterprise-managed-authorization"

// An enterpriseContext is what the suite passes to its client in EnterpriseScenario.
type enterpriseContext struct {
	URL      string `json:"url"`
	ClientID string `json:"client_id"`
	Secret   string `json:"client_secret"`
	IDToken  string `json:"idp_id_token"`
	TokenURL string `json:"idp_token_endpoint"`
}

// RunEnterpriseScenario runs EnterpriseScenario with the gateway as the client. The scenario's identity
// provider has no sign-in and no keys, so the user signs in at the built-in provider, which relays the exchange.
func RunEnterpriseScenario(t *testing.T) {
	suite, client := nodejs.PeerFile(t, "node_modules", "conformance-0.2", "dist", "index.js"), nodejs.Binary(t)+" "+nodejs.PeerFile(t, "auth.mjs")
	c, idp := StartSignInCluster(t)
	c.AwaitClusterVersion(fsm.MaxVersion)
	ann := c.RegisterClient("Editor").SignIn("ann")
	_, driver := fakes.ServeAt(t, func(string) http.HandlerFunc {
		return func(_ http.ResponseWriter, r *http.Request) {
			var given enterpriseContext
			if err := json.NewDecoder(r.Body).Decode(&given); err != nil {
				t.Error(err)
			}
			idp.Intercept(given.relay(t))
			c.WriteFile("suite.secret", given.Secret)
			c.Says(0, "upstreams add suite "+given.URL+" --wait 0 --login exchange --client-id "+given.ClientID+" --client-secret-file "+filepath.Join(c.Dir, "suite.secret"))
			if got := ann.Call(t.Context(), "suite", "test-tool"); !strings.Contains(got, `"text":"test"`) {
				t.Errorf("the call returned %s", got)
			}
			c.Says(0, "upstreams rm suite")
		}
	})
	output, code := nodejs.Run(t, c.Dir, []string{"MCPRAFT_DRIVER=" + driver}, suite, "client", "--command", client, "--scenario", EnterpriseScenario, "--timeout", "120000")
	if t.Log(clustertest.LastLines(output, 8)); code != 0 || !strings.Contains(output, "complete-flow-jwt-bearer") {
		t.Error(clustertest.LastLines(output, 70))
	}
}

// relay returns an interceptor that sends token exchanges to the scenario's provider, with its ID token. It
// repeats the first response, because each new ID-JAG invalidates the earlier ones there.
func (e *enterpriseContext) relay(t *testing.T) func(http.ResponseWriter, *http.Request, http.HandlerFunc) {
	var once sync.Once
	var body []byte
	status := http.StatusBadGateway
	send := func(form url.Values) {
		form.Set("subject_token", e.IDToken)
		res, err := http.PostForm(e.TokenURL, form)
		if err != nil {
			t.Error(err)
			return
		}
		defer res.Body.Close()
		status = res.StatusCode
		body, _ = io.ReadAll(res.Body) // the gateway rejects a truncated body
	}
	return func(w http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
		if !r.PostForm.Has("subject_token") {
			next(w, r)
			return
		}
		once.Do(func() { send(r.PostForm) })
		w.WriteHeader(status)
		_, _ = w.Write(body) // fails only if the gateway is gone
	}
}
