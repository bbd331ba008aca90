package cluster

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
)

// startWithAnn starts a cluster with the administrator Ann. It returns her with a JWT for the admin API, and
// her JWT for MCP.
func startWithAnn(t *testing.T) (c *logintest.SignInCluster, ann *logintest.User, forMCP string) {
	c, idp := logintest.StartSignInCluster(t, "auth.issuers.corp.audience=gateway", "auth.issuers.corp.admin_audience=admin")
	c.Must("auth", "grant", "admin", "corp#u-17")
	sign := func(audience string) string {
		return idp.Sign(jwt.MapClaims{
			"iss": idp.URL, "aud": audience, "sub": "u-17", "client_id": "editor", "name": "Deploy Bot", "email": "ann@example.org", "email_verified": true,
			"iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix(),
		})
	}
	ann = c.UserWith("ann", sign("admin"))
	ann.CLI().Must("users", "ls")
	return c, ann, sign("gateway")
}

func signInToPortal(t *testing.T, u *logintest.User) {
	t.Helper()
	p, err := u.Open(u.C.URL+"/connections/-/signin", url.Values{"token": {u.Token}})
	wantPage(t, p, err, "My activity")
}

func TestSignOutsAndBlocksEndSessionsThatHoldAToken(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, ann, forMCP := startWithAnn(t)
		robot := ann.CLI().Must("token", "create", "robot", "--admin")
		for _, test := range []struct{ portal, console, change, subject string }{
			{forMCP, ann.Token, "sign-out", "corp#u-17"},
			{forMCP, ann.Token, "block", "corp#u-17"},
			{forMCP, ann.Token, "block", "ann@example.org"},
			{forMCP, ann.Token, "block", "client:corp#editor"},
			{robot, robot, "block", "token/robot"},
			{robot, robot, "block", "corp#u-17"},
		} {
			u, console := c.UserWith("ann", test.portal), newBrowser(t)
			signInToPortal(t, u)
			console.signIn(c.Nodes[0], `{"token":"`+test.console+`"}`)
			if _, status := console.me(c.Nodes[1]); status != http.StatusOK {
				t.Fatalf("a new console session gets HTTP %d", status)
			}
			if c.Must("auth", test.change, test.subject); test.change == "block" {
				c.Must("auth", "unblock", test.subject)
			}
			u.Browser.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse } // not to the provider
			portal, err := u.Open(c.URL+"/connections/-/servers", nil)
			if _, status := console.me(c.Nodes[1]); status != http.StatusUnauthorized || err != nil || strings.Contains(portal.Text, "My activity") {
				t.Errorf("after auth %s %s, the console gets HTTP %d, and the portal HTTP %d, %v", test.change, test.subject, status, portal.Status, err)
			}
		}
		c.Must("auth", "block", "corp#u-17")
		if r, err := goclient.BearerClient(forMCP).Get("http://" + c.MCPAddrs()[0] + "/v0.1/servers"); err != nil || r.Body.Close() != nil || r.StatusCode != http.StatusForbidden {
			t.Errorf("the Registry API for a blocked user: %v, %v", r, err)
		}
	})
}

func TestOffboardingNamesWhatStillDependsOnTheUser(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, ann, _ := startWithAnn(t)
		p := fakes.StartProvider(t, time.Hour)
		for alias, mode := range map[string]string{"hers": "shared", "unknown": "shared", "listed": "personal"} {
			_, address := p.Protect(t, fakes.Stateful(t))
			c.Must("upstreams", "add", alias, address, "--login", mode, "--wait", "0")
		}
		ann.LoginOverSSH("hers")
		ann.LoginOverSSH("listed", "--catalog")
		c.UserWith("robot", c.Token).LoginOverSSH("unknown")
		c.Must("token", "create", "laptop", "--for", "mcpraft#ann@example.org")
		c.Says(0, "users offboard corp#u-17 --dry-run", "upstream hers still use the account", "upstream unknown has a shared account", "upstreams login listed --catalog", "token revoke laptop")
		if out := c.Says(0, "users offboard corp#other --force --dry-run", "upstream unknown"); strings.Contains(out, "hers") || strings.Contains(out, "listed") || strings.Contains(out, "laptop") {
			t.Errorf("the preview for another user: %s", out)
		}
		c.MustAll("users offboard corp#u-17 --yes", "upstreams refresh hers")
		c.Says(0, "auth block corp#u-17 --for 1s", "stays offboarded", "auth unblock")
		c.Says(0, "users show corp#u-17", "offboarded")
		c.MustAll("auth unblock corp#u-17 --force")
		c.Says(0, "users show corp#u-17", "active")
	})
}

func TestAnIDInUseKeepsItsMeaning(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, _, _ := startWithAnn(t)
		c.MustAll("token create deploy --for corp#u-17", "token revoke deploy")
		c.Says(0, "audit ls --user deploy", "users.read") // only Ann has that name
		c.MustAll("token create deploy", "token revoke deploy")
		if out := c.Must("audit", "export", "--user", "deploy"); strings.Contains(out, "u-17") {
			t.Errorf("the events of a revoked token include those of a user with its name:\n%s", out)
		}
		c.Says(0, "users show deploy", "u-17")

		c.MustAll("token create first --for ann@example.org", "limits put scripts --limit 1 --window 1m --for user:mcpraft#ann@example.org")
		c.Says(2, "token create second --for ann@example.org", "mcpraft#ann@example.org", "corp#u-17")
		c.Says(2, "audit export --user ann@example.org", "mcpraft#ann@example.org", "corp#u-17")
		c.Says(2, "sessions ls --user ann@example.org", "mcpraft#ann@example.org", "corp#u-17")
		c.MustAll("token create second --for mcpraft#ann@example.org", "token create third --for corp#u-17")
		for name, want := range map[string]string{"first": "u-17", "second": "ann@example.org", "third": "u-17"} {
			if token, _, err := c.Client().Token(t.Context(), &adminapi.TokenRequest{Name: name}); token.User.Subject != want {
				t.Errorf("token %s acts as %v, %v", name, token.User, err)
			}
		}
	})
}

func TestThePortalShowsOnlyTheNamesAndCallsOfItsUser(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, _ := logintest.StartSignInCluster(t, "access.mode=enforce", "mcp.approval_hold=100ms")
		c.AddOpen("layoffs")
		fixture.AwaitListed(c.Cluster, 1)
		c.WriteFile("desk.yaml", "{name: desk, items: [{of: layoffs__whoami, as: report}]}")
		c.MustAll("virtual put desk.yaml", "guardrails put ask --on server/layoffs --action approve")
		holder := func() *logintest.User {
			u := c.UserWith("contractor", c.Must("token", "create", "contractor", "--role", "user@server/desk"))
			signInToPortal(t, u)
			return u
		}
		first := holder()
		first.Call(t.Context(), "desk", "report")
		wantPortalPage(first, t, "approvals", "report", "!layoffs", "!whoami")
		clustertest.Eventually(t, "the call is listed", func() bool {
			return strings.Contains(wantPortalPage(first, t, "activity", "!layoffs", "!whoami").Text, "report")
		})

		c.MustAll("approvals allow a-1 --yes", "token revoke contractor")
		time.Sleep(time.Second)
		second := holder()
		wantPortalPage(second, t, "approvals", "!report")
		wantPortalPage(second, t, "activity", "!report")
		if got := second.Call(t.Context(), "desk", "report"); strings.Contains(got, logintest.FromAnyone) {
			t.Errorf("the new holder used the approval of the former holder: %s", got)
		}
	})
}

func TestReportsSayWhatTheyLack(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, _, _ := startWithAnn(t)
		c.MustAll("audit settings --calls=false", "auth roles put support --permissions users.* --on *")
		c.Says(0, "users show corp#u-17", "hours: unknown", "incomplete:", "Clients: none")
		c.UserWith("support", c.Must("token", "create", "support", "--role", "support")).CLI().Says(0, "users show corp#u-17", "Clients: unknown", "not allowed to see")
	})
}

func TestARestoreReportsOneGapAndItsUnknownClaims(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.New(t, "e2e", 3)
		c.EnableArchive()
		c.StartAll()
		c.AwaitBackup()
		c.MustAll("guardrails put retries --on * --action once", "usage", "pitr label point")
		if plan := c.RestoreWithPlan("point", true); !clustertest.ContainsAll(strings.Join(plan.Unresolved, "\n"), "guardrail retries", "can run such a call again") {
			t.Errorf("the plan lists %q", plan.Unresolved)
		}
		if out := c.Says(0, "usage -o json", `"restore"`); strings.Contains(out, `"removed"`) {
			t.Errorf("the restored nodes count as removed:\n%s", out)
		}
	})
}
