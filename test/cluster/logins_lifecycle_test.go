package cluster

import (
	"crypto/rand"
	"encoding/pem"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// TestLoginsHaveALifecycle needs no other program. test/proof/signin repeats it with oidc-provider.
func TestLoginsHaveALifecycle(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		inner := clustertest.NewUnstartedServer(nil)
		watch, issuer := fakes.WatchTokens(t, inner.Listener.Addr().String())
		p := oauthtest.NewProvider(issuer, 2*time.Second)
		inner.Config.Handler = p
		inner.Start()
		t.Cleanup(inner.Close)
		c, _ := logintest.StartSignInCluster(t, "auth.sign_in.check_interval=1s")
		logintest.FollowLogin(t, c, watch, issuer, p.Verify)
	})
}

// TestLoginsStayWithTheirServer has a host with a private CA, a provider and two MCP servers.
func TestLoginsStayWithTheirServer(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, idp := logintest.StartSignInCluster(t)
		mux := http.NewServeMux()
		host := clustertest.NewUnstartedServer(mux)
		host.Config.ErrorLog = fakes.DiscardLog
		host.StartTLS()
		t.Cleanup(host.Close)
		p := oauthtest.NewProvider(host.URL, 2*time.Second)
		mux.Handle("/", p)
		for _, path := range []string{"/first", "/second"} {
			mux.Handle(path+"/", http.StripPrefix(path, oauthtest.NewServer(host.URL+path, host.URL, p.Verify, oauthtest.Streamable(true))))
		}
		c.WriteFile("host.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: host.Certificate().Raw})))
		c.Transport.(*http.Transport).TLSClientConfig.RootCAs.AddCert(host.Certificate())
		first, second := " "+host.URL+"/first/mcp --wait 0", " "+host.URL+"/second/mcp --wait 0"

		c.Says(6, "upstreams add crm"+first+" --login personal", "SSL_CERT_FILE", "--server-ca")
		c.Says(2, "upstreams add crm"+first+second+" --login personal --server-ca host.crt", "its tokens are for the resource")
		c.Says(0, "upstreams add crm"+first+" --login personal --server-ca host.crt")
		c.Says(2, "upstreams set crm --url"+second, "were not connected for", "--login personal")
		groups := make([]string, 200)
		for i := range groups {
			groups[i] = rand.Text() + "-0000-0000"
		}
		idp.SetGroups("ann", groups...)
		ann := c.RegisterClient("Editor").SignIn("ann", "crm")
		clustertest.Eventually(t, "a call after a refresh", func() bool {
			return strings.Contains(ann.Call(t.Context(), "crm", "whoami"), `"text":"ann"`) && p.Counts().Refreshes > 0
		})
		c.Says(2, "upstreams add other"+second+" --credential login-crm", "its own accounts")

		c.Says(0, "upstreams add sales"+first+" --credential login-crm --server-ca host.crt")
		c.Says(0, "upstreams rm crm")
		c.RegisterClient("Editor").SignIn("bob", "sales").Settles(t, "sales", `"text":"bob"`)
		ann.Settles(t, "sales", `"text":"ann"`)

		c.Says(0, "upstreams add desk"+first+" --login personal --server-ca host.crt")
		ann.Connect("desk")
		c.Says(0, "upstreams rm desk --dry-run", "this disconnects", "at desk")
		c.Says(2, "upstreams rm desk", "at desk", "will disconnect accounts", "--yes")
		ann.Settles(t, "desk", `"text":"ann"`)
		c.Says(0, "upstreams set desk --login personal --yes --url"+second, host.URL+"/second", "disconnected")
		ann.Settles(t, "desk", "/connections/desk")
		c.Says(0, "upstreams rm desk") // it has no accounts anymore
	})
}
