package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// TestLoginsAreOfferedToCallers covers calls without a usable account.
func TestLoginsAreOfferedToCallers(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, p := logintest.NewLoginCluster(t).StartNodes(), fakes.StartProvider(t, time.Hour)
		server, address := p.Protect(t, fakes.Stateful(t))
		link := c.URL + "/connections/crm"
		c.Says(0, "upstreams add crm "+address, "requires an OAuth login", "--login personal", "--login shared")
		c.Says(0, "upstreams set crm --login personal", "issuer             "+p.URL, "(dynamic, client_secret_basic)", link+"/callback", "upstreams login crm --catalog")
		c.Says(0, "upstreams ls", "needs login")
		c.Says(0, "status")
		early := c.User("early")
		early.Wants(t, "crm", link)
		early.Connect("crm") // users need not wait for the catalog
		early.Wants(t, "crm", "")
		early.CLI().Says(4, "upstreams login crm --catalog", "only an administrator")
		c.UserWith("admin", c.Token).LoginOverSSH("crm", "--catalog")
		fixture.AwaitListed(c.Cluster, 1)
		c.Says(0, "upstreams test crm", "whoami")
		c.Says(0, "connections rm --user token/deleted", "removed 0 connections")
		_, modern := p.Protect(t, oauthtest.Streamable(true))
		c.AddWithLogin("new", modern)
		fixture.AwaitListed(c.Cluster, 2)

		for i, test := range []struct{ endpoint, era, tool string }{
			{"/mcp", goclient.LegacyEra, "crm__whoami"},
			{"/mcp", goclient.ModernEra, "crm__whoami"},
			{"/servers/crm/mcp", goclient.LegacyEra, "whoami"},
			{"/servers/new/mcp", goclient.LegacyEra, "whoami"},
			{"/servers/new/mcp", goclient.ModernEra, "whoami"},
		} {
			t.Run(test.era+test.endpoint, func(t *testing.T) {
				u, before := c.User(fmt.Sprint("user", i)), server.Calls.Load()
				plain := u.Dial(t, test.endpoint, test.era, nil)
				if list, err := plain.ListTools(t.Context(), nil); err != nil || len(list.Tools) < 3 {
					t.Errorf("the tools before the login: %+v, %v", list, err)
				}
				result, err := plain.CallTool(t.Context(), &mcp.CallToolParams{Name: test.tool})
				if err != nil || !result.IsError || !strings.Contains(result.Content[0].(*mcp.TextContent).Text, c.URL+"/connections/") {
					t.Errorf("a client without elicitation gets %+v, %v", result, err)
				}
				if _, err = plain.GetPrompt(t.Context(), &mcp.GetPromptParams{Name: strings.Replace(test.tool, "whoami", "greet", 1)}); err == nil || !strings.Contains(err.Error(), c.URL+"/connections/") {
					t.Errorf("a prompt fails with %v", err)
				}

				action, connected := "decline", make(chan error, 1)
				eliciting := u.Dial(t, test.endpoint, test.era, &mcp.ClientOptions{
					Capabilities: &mcp.ClientCapabilities{Elicitation: &mcp.ElicitationCapabilities{URL: &mcp.URLElicitationCapabilities{}}},
					ElicitationHandler: func(_ context.Context, r *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
						if action == "accept" {
							go func() { connected <- u.ConnectAt(r.Params.URL) }()
						}
						return &mcp.ElicitResult{Action: action}, nil
					},
				})
				if _, err := eliciting.Call(t.Context(), test.tool, nil); err == nil || !strings.Contains(err.Error(), "/connections/") || server.Calls.Load() != before {
					t.Errorf("after the user declines: %v", err)
				}
				action = "accept"
				if got, err := eliciting.Call(t.Context(), test.tool, nil); got != u.Name {
					t.Fatalf("after the user accepts: %q, %v", got, err)
				}
				if err := <-connected; err != nil {
					t.Error(err)
				}
				if got, err := plain.Call(t.Context(), test.tool, nil); got != u.Name {
					t.Errorf("a session from before the login: %q, %v", got, err)
				}
			})
		}

		t.Run("more scopes", func(t *testing.T) {
			if got := early.Call(t.Context(), "crm", "erase"); !strings.Contains(got, "needs more permissions") || !strings.Contains(got, link) {
				t.Errorf("without the scope: %s", got)
			}
			early.Connect("crm")
			clustertest.Eventually(t, "the call succeeds", func() bool { return strings.Contains(early.Call(t.Context(), "crm", "erase"), `"text":"early"`) })
			c.Says(0, "connections ls crm --user token/early -o yaml", "- read", "- write")
		})

		t.Run("a server that rejects every token", func(t *testing.T) {
			_, address := fakes.ServeAt(t, func(address string) *oauthtest.Server {
				return oauthtest.NewServer(address, p.URL, func(string) (string, string) { return "", "" }, nil)
			})
			c.Must("upstreams", "add", "never", address, "--login", "personal", "--wait", "0")
			early.Connect("never")
			before, began := p.Counts().Refreshes, time.Now()
			for range 9 {
				early.Wants(t, "never", "rejected by the server (HTTP 401)")
			}
			if n := p.Counts().Refreshes - before; n == 0 || n > 1+int(time.Since(began)/(10*time.Second)) {
				t.Errorf("9 rejected calls caused %d refreshes", n)
			}
		})

		t.Run("shared", func(t *testing.T) {
			c.Says(0, "upstreams add team "+address+" --login shared", "run: mcpraft upstreams login team\n")
			early.Wants(t, "team", "an administrator can run: mcpraft upstreams login team")
			early.CLI().Says(4, "upstreams logout team", "only an administrator")
			c.UserWith("robot", c.Token).LoginOverSSH("team")
			early.Wants(t, "team", `"text":"robot"`)
		})
	})
}

// TestLoginsRaiseAlarms changes the client's secret at the provider, and revokes the listing account.
func TestLoginsRaiseAlarms(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, p := logintest.NewLoginCluster(t).StartNodes(), fakes.StartProvider(t, time.Second)
		_, address := p.Protect(t, oauthtest.Streamable(true))
		p.SetClient("gateway", "first")
		c.WriteFile("secret", "first\n")
		c.AddWithLogin("crm", address, "--client-id", "gateway", "--client-secret-file", "secret")
		alice := c.User("alice")
		alice.Connect("crm")
		c.Says(0, "upstreams set crm --scope read --scope extra", "gateway (preregistered, client_secret_basic)") // retains the secret
		status := func(want string, present bool) {
			t.Helper()
			clustertest.Eventually(t, fmt.Sprintf("the status has %q: %v", want, present), func() bool {
				alice.Call(t.Context(), "crm", "whoami")
				_, _, _ = c.Run("upstreams", "refresh", "crm")
				out, talk, _ := c.Run("status")
				return strings.Contains(out+talk, want) == present
			})
		}
		p.SetClient("gateway", "second")
		status("mcpraft upstreams set crm --login personal --client-secret-file FILE", true)
		c.WriteFile("secret", "second\n")
		c.Says(0, "upstreams set crm --login personal --client-secret-file secret --wait 0")
		alice.Settles(t, "crm", `"text":"alice"`)
		status("--client-secret-file", false)

		p.RevokeUser("admin")
		status("mcpraft upstreams login crm --catalog", true)
		alice.Wants(t, "crm", "")
		if got, err := alice.Dial(t, "/mcp", goclient.LegacyEra, nil).Call(t.Context(), "crm__whoami", nil); got != "alice" {
			t.Errorf("the last listing is no longer in use: %q, %v", got, err)
		}
		c.UserWith("admin", c.Token).LoginOverSSH("crm", "--catalog")
		status("--catalog", false)
		if logins := p.Counts().Logins; logins != 3 {
			t.Errorf("%d logins, want 3", logins)
		}
	})
}
