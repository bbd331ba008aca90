package cluster

import (
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// A managedCluster has the upstream crm, which uses ID-JAGs, and two signed-in users.
type managedCluster struct {
	*logintest.SignInCluster
	idp      fakes.Provider
	vendor   logintest.Vendor
	ann, bob *logintest.SignedIn
}

// managedLifetime is the lifetime of the ID tokens and of the vendor's access tokens.
const managedLifetime = 10 * time.Second

func startManaged(t *testing.T) *managedCluster {
	c := new(managedCluster)
	c.SignInCluster, c.idp = logintest.StartSignInCluster(t)
	c.AwaitClusterVersion(fsm.MaxVersion)
	c.idp.SetIDTokens(managedLifetime, true)
	c.vendor = c.StartVendor(c.idp, managedLifetime)
	client := c.RegisterClient("Editor")
	c.ann, c.bob = client.SignIn("ann"), client.SignIn("bob")
	c.MustAll("audit settings --calls")
	c.Says(0, "upstreams add crm "+c.vendor.Address+" --wait 0 "+c.vendor.Flags, "ID-JAG", c.vendor.URL+"/token")
	return c
}

// checkNoLeaks fails the test if a log, the audit log or one of texts has a secret or a JWT.
func (c *managedCluster) checkNoLeaks(texts ...string) {
	time.Sleep(3 * time.Second) // until the events are written
	texts = append(texts, c.Must("calls", "ls", "-o", "json"), c.Must("audit", "ls", "-o", "json"), c.Must("export"))
	for _, n := range c.Nodes {
		texts = append(texts, n.Output.String())
	}
	for _, text := range texts {
		if strings.Contains(text, oauthtest.SecretPrefix) || strings.Contains(text, "eyJhbGci") {
			c.T.Errorf("a secret has leaked:\n%s", text)
		}
	}
}

func TestIDJAGsOutlastIDTokensAndNodes(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startManaged(t)
		for round := range 3 {
			if round == 2 {
				c.Nodes[c.Leader()].Kill()
			}
			time.Sleep(managedLifetime)
			var calls sync.WaitGroup
			for range 2 * len(c.Nodes) {
				calls.Go(func() { c.ann.Wants(t, "crm", "") })
				calls.Go(func() { c.bob.Wants(t, "crm", "") })
			}
			calls.Wait()
		}
		if n := c.idp.Counts(); n.Reuses > 0 || n.Refreshes != 6 {
			t.Errorf("the identity provider counted %+v", n)
		}
		c.checkNoLeaks()
	})
}

func TestIDJAGDenial(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startManaged(t)
		c.idp.SetPolicy(func(r *oauthtest.IDJAGRequest) string { return map[string]string{"bob": "access_denied"}[r.User] })
		denial := c.bob.Call(t.Context(), "crm", "whoami")
		if !strings.HasPrefix(denial, "200 ") || !strings.Contains(denial, "identity provider denied access") || !strings.Contains(denial, `"retryable":false`) {
			t.Errorf("Bob's call: %s", denial)
		}
		c.ann.Wants(t, "crm", "")
		c.checkNoLeaks(denial)
		c.Says(0, "calls ls --cause provider_denied -o json", "The identity provider denied access to crm", "policy")
		c.Says(0, "credentials ls -o yaml", c.vendor.URL, "read") // the advice
		p, err := c.bob.Open(c.URL+"/connections/-/activity", nil)
		if err != nil || !strings.Contains(p.Text, "Ask the administrator of your identity provider") {
			t.Errorf("Bob's activity: %s, %v", logintest.VisibleText(p.Text), err)
		}
		if got := c.bob.Refresh(); got != "ok" {
			t.Errorf("Bob's sign-in after the denial: %s", got)
		}
		c.idp.SetPolicy(nil)
		c.bob.Settles(t, "crm", `"text":"bob"`)
	})
}

func TestFailedExchangesAreAProblemUnlessThePolicyDeniesOneUser(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startManaged(t)
		for _, step := range []struct {
			code string
			exit int
			want string
		}{{"access_denied", 0, "healthy"}, {"server_error", 8, "logins failed"}} {
			c.idp.SetPolicy(func(*oauthtest.IDJAGRequest) string { return step.code })
			for range 4 {
				time.Sleep(6 * time.Second) // a failure is cached
				c.bob.Call(t.Context(), "crm", "whoami")
			}
			c.Says(step.exit, "status --exit-code", step.want)
		}
	})
}

func TestAUserWithoutAnIDTokenGetsTheLinkOnce(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startManaged(t)
		link := c.URL + "/connections/crm"
		page := func(want string) {
			t.Helper()
			p, err := c.ann.Open(link, nil)
			if text := logintest.VisibleText(p.Text); err != nil || !strings.Contains(text, want+" Managed by your organization") || strings.Contains(text, "Disconnect") {
				t.Errorf("the page has %q, %v; want %s", text, err, want)
			}
		}
		page("Connected")
		c.idp.SetIDTokens(time.Hour, false)
		time.Sleep(managedLifetime)
		c.ann.Wants(t, "crm", link)
		c.AwaitApplied()
		page("Needs sign-in")
		if err := c.ann.ConnectAt(link); err != nil {
			t.Fatal(err)
		}
		c.ann.Settles(t, "crm", `"text":"ann"`)
	})
}

func TestIDJAGSettings(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startManaged(t)
		v, other := c.vendor, c.StartVendor(c.idp, time.Hour)
		secret := " --client-secret-file " + filepath.Join(c.Dir, "vendor.secret")
		c.Says(0, "export", "client_id: web", "keep_secret: true", `issuer: "`+v.URL)
		exported := c.Must("export")
		for line, want := range map[string]string{
			"add new " + v.Address + " --login exchange --client-id web":  "needs that client's secret",
			"add new " + v.Address + " --login exchange" + secret:         "--client-id",
			"add new " + v.Address + " --registration dynamic " + v.Flags: "preregistered",
			"set crm --audience crm":                                      "use --issuer",
			"set crm --client-id other":                                   "needs that client's secret",
			"set crm --client-auth-method none":                           "needs that client's secret",
			"set crm --issuer " + other.URL:                               "needs that client's secret",
			"set crm --url " + other.Address:                              "--login exchange --client-id web --client-secret-file FILE",
			"set crm --url " + other.Address + " --login exchange":        "without the client",
		} {
			c.Says(2, "upstreams "+line+" --wait 0", want)
		}
		if got := c.Must("export"); got != exported {
			t.Errorf("invalid commands changed the configuration:\n%s", got)
		}
		for _, flags := range []string{"--login exchange", "--scope write", secret, "--client-auth-method client_secret_post", "--omit-resource", "--unset omit-resource", "--url " + other.Address + " " + other.Flags} {
			c.Says(0, "upstreams set crm --wait 0 "+flags, "ID-JAG")
			c.ann.Settles(t, "crm", `"text":"ann"`)
		}

		file := " -f " + filepath.Join(c.Dir, "files.yaml")
		c.WriteFile("files.yaml", c.Must("export"))
		c.Says(0, "diff"+file)
		c.WriteFile("files.yaml", strings.Replace(c.Must("export"), "read", "write", 1))
		c.Says(0, "apply --owner files --adopt"+file)
		c.Says(0, "export", "write")
		c.WriteFile("files.yaml", strings.Replace(c.Must("export"), other.URL+`"`, v.URL+`"`, 1))
		c.Says(2, "apply --owner files"+file, "needs that client's secret")
		printed, _, _ := c.Run(strings.Fields("upstreams add hr " + v.Address + " --print " + v.Flags)...)
		c.WriteFile("login-hr.secret", oauthtest.SecretPrefix+"vendor")
		c.WriteFile("files.yaml", printed)
		c.Says(0, "apply --owner hr"+file)
		c.Says(0, "diff --owner hr"+file)
		for _, alias := range []string{"crm", "hr"} {
			c.bob.Settles(t, alias, `"text":"bob"`)
		}

		if out := c.Says(0, "upstreams set hr --force --wait 0 --yes --unset login --login exchange", "pinned"); strings.Contains(out, "ID-JAG") {
			t.Errorf("the client remains:\n%s", out)
		}
		c.checkNoLeaks()
	})
}

func TestAnApplyRetainsThePinsOfAnIDJAGCredential(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startManaged(t)
		other, changed := c.StartVendor(c.idp, time.Hour), new(atomic.Bool)
		_, origin := fakes.ServeAt(t, func(origin string) http.HandlerFunc {
			return func(w http.ResponseWriter, _ *http.Request) {
				metadata := map[string]any{"resource": origin + "/mcp", "authorization_servers": []string{c.vendor.URL}, "scopes_supported": []string{"read"}}
				if changed.Load() {
					metadata = map[string]any{"resource": origin, "authorization_servers": []string{other.URL}, "scopes_supported": []string{"admin"}}
				}
				oauthtest.Respond(w, http.StatusOK, metadata)
			}
		})
		apply := func(server, secret string) (exported string) {
			printed, _, _ := c.Run(strings.Fields("upstreams add hr " + server + " --print " + c.vendor.Flags)...)
			c.WriteFile("files.yaml", printed)
			c.WriteFile("login-hr.secret", secret)
			c.Says(0, "apply --owner hr -f "+filepath.Join(c.Dir, "files.yaml"), "credential login-hr")
			return c.Must("export")
		}
		pinned := apply(origin+"/mcp", "first")
		changed.Store(true)
		if got := apply(origin+"/mcp", "second"); got != pinned {
			t.Errorf("a new secret has changed\n%s\nto\n%s", pinned, got)
		}
		if got := apply(other.Address, "third"); !strings.Contains(got, other.URL+`"`) {
			t.Errorf("a new server has the old issuer:\n%s", got)
		}
	})
}

func TestIDJAGRequestsFollowNoRedirect(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startManaged(t)
		_, elsewhere := fakes.ServeAt(t, func(string) http.HandlerFunc {
			return func(http.ResponseWriter, *http.Request) { t.Error("a request followed the redirect") }
		})
		for user, at := range map[*logintest.SignedIn]fakes.Provider{c.ann: c.idp, c.bob: c.vendor.Provider} {
			at.Intercept(func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) {
				http.Redirect(w, r, elsewhere, http.StatusTemporaryRedirect)
			})
			if got := user.Call(t.Context(), "crm", "whoami"); !strings.Contains(got, "HTTP 307") {
				t.Errorf("%s: %s", user.Name, got)
			}
			at.Intercept(nil)
		}
		c.checkNoLeaks()
	})
}

func TestAHungAuthorizationServerDelaysOnlyItsUpstream(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startManaged(t)
		hung := c.StartVendor(c.idp, time.Hour)
		c.Says(0, "upstreams add hung "+hung.Address+" --wait 0 "+hung.Flags)
		arrived, release := make(chan struct{}, len(c.Nodes)), make(chan struct{})
		hung.Intercept(func(w http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
			arrived <- struct{}{}
			<-release
			next(w, r)
		})
		var calls sync.WaitGroup
		for range 4 * len(c.Nodes) {
			calls.Go(func() { c.ann.Wants(t, "hung", "") })
		}
		for range c.Nodes {
			<-arrived
		}
		c.ann.Settles(t, "crm", `"text":"ann"`)
		close(release)
		calls.Wait()
		if n := hung.Counts().Redemptions; n != len(c.Nodes) {
			t.Errorf("%d redemptions, want one for each node", n)
		}
	})
}
