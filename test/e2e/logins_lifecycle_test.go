package e2e

import (
	"crypto/rand"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/oauthtest"
)

// followLogin follows a login through add, connect, refresh, revoke and reconnect. The provider at
// issuer is behind watch, and issues short-lived tokens.
func followLogin(t *testing.T, c *signInCluster, watch *tokenWatch, issuer string, verify func(string) (string, string)) {
	_, address := serveAt(t, func(address string) *oauthtest.Server {
		return oauthtest.NewServer(address, issuer, verify, oauthtest.Streamable(true))
	})
	c.must("upstreams", "add", "crm", address+"/mcp", "--login", "personal", "--wait", "0")
	ann := c.register("Editor").signIn("ann")
	const connected, link = `"text":"ann"`, "/connections/crm"
	ann.settles(t, "crm", link)
	refreshes := func(n int) {
		t.Helper()
		before, _ := watch.counts()
		eventually(t, "refreshes", func() bool {
			got := ann.call(t.Context(), "crm", "whoami")
			if strings.Contains(got, link) {
				t.Fatalf("the login was lost: %s", got)
			}
			now, _ := watch.counts()
			return now >= before+n && strings.Contains(got, connected)
		})
	}
	ann.connect("crm")
	refreshes(2)
	ann.connect("crm") // while the first login is valid
	refreshes(1)

	watch.spoil.Store(true) // the provider now responds as it does to a revoked token
	ann.settles(t, "crm", link)
	watch.spoil.Store(false)
	ann.connect("crm")
	refreshes(1)

	c.says(0, "connections rm --yes --user "+corpID("ann"), "1 connection")
	ann.settles(t, "crm", link)
	if revoked := watch.revocations.Load(); revoked == 0 {
		t.Error("no token was revoked at the provider")
	}
	ann.connect("crm")
	refreshes(1)

	if got := ann.refresh(); got != "ok" {
		t.Errorf("the refresh of the sign-in: %s", got)
	}
	c.must("auth", "sign-out", corpID("ann"))
	if got := ann.refresh(); got != "invalid_grant" {
		t.Errorf("after the sign-out: %s", got)
	}
	ann.client.signIn("ann").settles(t, "crm", connected)
}

// TestLoginsHaveALifecycle is the version of the next test that needs no other program.
func TestLoginsHaveALifecycle(t *testing.T) {
	t.Parallel()
	inner := httptest.NewUnstartedServer(nil)
	watch, issuer := watchTokens(t, inner.Listener.Addr().String())
	p := oauthtest.NewProvider(issuer, 2*time.Second)
	inner.Config.Handler = p
	inner.Start()
	t.Cleanup(inner.Close)
	c, _ := startSignInCluster(t, "auth.sign_in.check_interval=1s")
	followLogin(t, c, watch, issuer, p.Verify)
}

func TestLoginsHaveALifecycleAtTheOfficialProvider(t *testing.T) {
	script, addr := signInFile(t, "provider.mjs"), freePorts(t, 1)[0]
	watch, issuer := watchTokens(t, addr)
	startProgram(t, "oidc-provider", t.TempDir(), nodeBinary(t), script, issuer, portOf(addr), "3")
	awaitListener(t, addr)
	followLogin(t, withOIDCProvider(t, "auth.sign_in.check_interval=1s"), watch, issuer, introspect("http://server:server@"+addr+"/token/introspection"))
}

// TestLoginsStayWithTheirServer has a host with a private CA, a provider and two MCP servers.
func TestLoginsStayWithTheirServer(t *testing.T) {
	t.Parallel()
	c, idp := startSignInCluster(t)
	mux := http.NewServeMux()
	host := httptest.NewUnstartedServer(mux)
	host.Config.ErrorLog = silently
	host.StartTLS()
	t.Cleanup(host.Close)
	p := oauthtest.NewProvider(host.URL, 2*time.Second)
	mux.Handle("/", p)
	for _, path := range []string{"/first", "/second"} {
		mux.Handle(path+"/", http.StripPrefix(path, oauthtest.NewServer(host.URL+path, host.URL, p.Verify, oauthtest.Streamable(true))))
	}
	c.write("host.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: host.Certificate().Raw})))
	c.transport.(*http.Transport).TLSClientConfig.RootCAs.AddCert(host.Certificate())
	first, second := " "+host.URL+"/first/mcp --wait 0", " "+host.URL+"/second/mcp --wait 0"

	c.says(6, "upstreams add crm"+first+" --login personal", "SSL_CERT_FILE", "--server-ca")
	c.says(2, "upstreams add crm"+first+second+" --login personal --server-ca host.crt", "its tokens are for the resource")
	c.says(0, "upstreams add crm"+first+" --login personal --server-ca host.crt")
	c.says(2, "upstreams set crm --url"+second, "were not connected for", "--login personal")
	groups := make([]string, 200)
	for i := range groups {
		groups[i] = rand.Text() + "-0000-0000"
	}
	idp.SetGroups("ann", groups...)
	ann := c.register("Editor").signIn("ann", "crm")
	eventually(t, "a call after a refresh", func() bool {
		return strings.Contains(ann.call(t.Context(), "crm", "whoami"), `"text":"ann"`) && p.Counts().Refreshes > 0
	})
	c.says(2, "upstreams add other"+second+" --credential login-crm", "its own accounts")

	c.says(0, "upstreams add sales"+first+" --credential login-crm --server-ca host.crt")
	c.says(0, "upstreams rm crm")
	c.register("Editor").signIn("bob", "sales").settles(t, "sales", `"text":"bob"`)
	ann.settles(t, "sales", `"text":"ann"`)

	c.says(0, "upstreams add desk"+first+" --login personal --server-ca host.crt")
	ann.connect("desk")
	c.says(0, "upstreams set desk --login personal --yes --url"+second, host.URL+"/second", "disconnected")
	ann.settles(t, "desk", "/connections/desk")
}
