package e2e

import (
	"errors"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// TestLoginsKeepUsersApart calls every kind of upstream with every method, transport and era.
func TestLoginsKeepUsersApart(t *testing.T) {
	t.Parallel()
	c, p := logintest.NewLoginCluster(t).StartNodes(), fakes.StartProvider(t, time.Hour)
	alice, bob := c.User("alice"), c.User("bob")
	servers := make(map[string]*oauthtest.Server)
	for alias, transport := range map[string]func(*mcp.Server) http.Handler{
		"old": oauthtest.Streamable(false), "new": oauthtest.Streamable(true),
		"ws": func(s *mcp.Server) http.Handler { return webSocketsOf(s) },
		"sse": func(s *mcp.Server) http.Handler {
			return mcp.NewSSEHandler(func(*http.Request) *mcp.Server { return s }, nil)
		},
	} {
		var address string
		servers[alias], address = p.Protect(t, transport)
		if alias == "ws" {
			address = "ws" + strings.TrimPrefix(address, "http")
		}
		c.AddWithLogin(alias, address, "--session-mode", "shared") // the mode cannot make users share a session
		alice.Connect(alias)
		bob.Connect(alias)
	}
	fixture.AwaitListed(c.Cluster, len(servers))
	c.Must("virtual", "put", "all", "--tools", "old__whoami")

	for _, era := range []string{goclient.LegacyEra, goclient.ModernEra} {
		for alias := range servers {
			for _, by := range []string{"streamable-http", "stdio", "tcp", "websocket", "sse"} {
				t.Run(era+"/"+alias+"/"+by, func(t *testing.T) {
					for _, u := range []*logintest.User{alice, bob} {
						if by == "stdio" || by == "websocket" { // the bridge asks the admin API unless it has the URL
							usesOwnAccount(u, t, u.Dial(t, "", era, nil, stdioBridge(u, by, alias)), "")
						} else {
							usesOwnAccount(u, t, u.Dial(t, "", era, nil, transportTo(u.CLI(), t, by, c.Nodes[2].TCP, c.URL, alias)), "")
						}
					}
				})
			}
			t.Run(era+"/"+alias+"/aggregate", func(t *testing.T) {
				for _, u := range []*logintest.User{alice, bob} {
					usesOwnAccount(u, t, u.Dial(t, "/mcp", era, nil), alias+"__")
				}
			})
			if alias != "new" || era == goclient.ModernEra { // a stateless server has no stream for legacy clients
				t.Run(era+"/"+alias+"/notifications", func(t *testing.T) { hearsOnlyOwnUpdates(t, alias, era, alice, bob) })
			}
		}
		for _, u := range []*logintest.User{alice, bob} {
			if got, err := u.Dial(t, "/servers/all/mcp", era, nil).Call(t.Context(), "whoami", nil); got != u.Name {
				t.Errorf("%s at a virtual server: %q, %v", u.Name, got, err)
			}
			if got, err := u.Dial(t, "/mcp/find", era, nil).Call(t.Context(), "call_tool", map[string]any{"tool_name": "new__whoami"}); got != u.Name {
				t.Errorf("%s through call_tool: %q, %v", u.Name, got, err)
			}
		}
	}
	if listed, err := alice.Dial(t, "/mcp", goclient.LegacyEra, nil).ListResources(t.Context(), nil); err != nil || len(listed.Resources) > 0 {
		t.Errorf("the catalog has the resources of the listing account: %+v, %v", listed, err)
	}

	c.Must("upstreams", "cache", "new", "--tool", "whoami", "--ttl", "1h", "--public")
	clustertest.Eventually(t, "results come from the cache", func() bool {
		before := servers["new"].Calls.Load()
		for range 3 {
			alice.Wants(t, "new", "")
			bob.Wants(t, "new", "")
		}
		return servers["new"].Calls.Load() == before
	})
	alice.CLI().Says(0, "upstreams logout new", "the provider revoked the tokens")
	alice.Settles(t, "new", "is not connected")

	p.RevokeUser("bob")
	for _, alias := range []string{"old", "sse"} {
		bob.Settles(t, alias, "needs a new login")
		alice.Settles(t, alias, `"text":"alice"`)
	}
	c.Says(0, "connections ls old", "mcpraft#bob", "needs login", "invalid_grant")
	c.Says(0, "status")
	for alias, s := range servers {
		if n := s.SharedSessions.Load(); n > 0 {
			clustertest.Violation(t, "%s got %d requests in another user's session", alias, n)
		}
	}
}

// stdioBridge returns mcpraft stdio for an upstream, with the user's token.
func stdioBridge(u *logintest.User, by, alias string) mcp.Transport {
	args := fixture.StdioArgs(u.CLI(), alias)
	if by == "websocket" {
		args = append(args, "--via", "ws://"+u.C.Nodes[1].MCP)
	}
	cmd := exec.Command(procs.Binary, args...)
	cmd.Env = append(clustertest.Environment(u.C.Dir), "MCPRAFT_MCP_ADDR="+u.C.URL)
	return &mcp.CommandTransport{Command: cmd}
}

// usesOwnAccount checks a tool and a prompt whose names have prefix, and without a prefix also the
// resources.
func usesOwnAccount(u *logintest.User, t *testing.T, g *goclient.Session, prefix string) {
	t.Helper()
	defer g.Close()
	if got, err := g.Call(t.Context(), prefix+"whoami", nil); got != u.Name {
		t.Errorf("%s: the tool returns %q, %v", u.Name, got, err)
	}
	if got, err := g.GetPrompt(t.Context(), &mcp.GetPromptParams{Name: prefix + "greet"}); err != nil || got.Description != u.Name {
		t.Errorf("%s: the prompt is %+v, %v", u.Name, got, err)
	}
	if prefix != "" {
		return
	}
	if got, err := g.ReadResource(t.Context(), &mcp.ReadResourceParams{URI: oauthtest.ProfileURI}); err != nil || got.Contents[0].Text != u.Name {
		t.Errorf("%s: the resource is %+v, %v", u.Name, got, err)
	}
	if got, err := g.ListResources(t.Context(), nil); err != nil || len(got.Resources) != 1 || got.Resources[0].Name != u.Name {
		t.Errorf("%s: the resources are %+v, %v", u.Name, got, err)
	}
}

func hearsOnlyOwnUpdates(t *testing.T, alias, era string, users ...*logintest.User) {
	var sessions []*goclient.Session
	var counts []*atomic.Int64
	for _, u := range users {
		g, heard := u.Subscribe(t, alias, era)
		sessions, counts = append(sessions, g), append(counts, heard)
	}
	for i, g := range sessions {
		clustertest.Eventually(t, users[i].Name+" gets updates", func() bool {
			if _, err := g.Call(t.Context(), "announce", nil); err != nil {
				t.Fatal(err)
			}
			return counts[i].Load() > 1
		})
	}
}

// TestLoginsBelongToTheirUser tries to connect or use an account as someone else.
func TestLoginsBelongToTheirUser(t *testing.T) {
	t.Parallel()
	corp, p, spans := fakes.StartIDP(t, ""), fakes.StartProvider(t, 2*time.Second), new(fakes.BodyRecorder)
	_, collector := fakes.ServeAt(t, func(string) *fakes.BodyRecorder { return spans })
	backups := t.TempDir()
	c := logintest.NewLoginCluster(t, append(corp.Settings(), "auth.issuers.corp.console.client_id=gateway", "log.level=debug",
		"telemetry.otlp.endpoint="+collector, "telemetry.traces.sample=100%", "backup.destination.type=local", "backup.destination.path="+backups)...).StartNodes()
	c.Must("audit", "settings", "--calls")
	_, address := p.Protect(t, oauthtest.Streamable(false))
	c.AddWithLogin("crm", address)
	link := c.URL + "/connections/crm"

	ann := c.UserWith("ann", corp.Sign(t, "mcp", "ann", []string{fakes.DefaultScope})) // the IdP signs every browser in as ann
	bob := c.User("bob")
	ann.Wants(t, "crm", link)
	if _, err := bob.Open(c.URL+"/connections/-/signin", url.Values{"token": {bob.Token}}); err != nil {
		t.Fatal(err)
	}
	bob.Connect("crm") // with the link that Ann got
	bob.Wants(t, "crm", "")
	ann.Wants(t, "crm", link)

	page, err := ann.Open(link, nil)
	if err != nil || !strings.Contains(page.Text, "corp#ann") {
		t.Fatalf("after the sign-in at the IdP: %v %s", err, logintest.VisibleText(page.Text))
	}
	follow := ann.Browser.CheckRedirect
	var authorize string
	ann.Browser.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
		authorize = r.URL.String()
		return http.ErrUseLastResponse
	}
	_, err = ann.Submit(page, "action", "connect")
	ann.Browser.CheckRedirect = follow
	if err != nil {
		t.Fatal(err)
	}
	callback := ann.BrowseUntil(authorize, "/connections/crm/callback")
	with := func(name, value string) string {
		changed, _ := url.Parse(callback)
		query := changed.Query()
		if query.Set(name, value); value == "" {
			query.Del(name)
		}
		return link + "/callback?" + query.Encode()
	}
	rejected := func(what string, u *logintest.User, address string) {
		t.Helper()
		logins := p.Counts().Logins
		if page, err := u.Open(address, nil); err != nil || page.Status != http.StatusBadRequest || p.Counts().Logins != logins {
			t.Errorf("a callback %s: %d %v %s", what, page.Status, err, logintest.VisibleText(page.Text))
		}
	}
	rejected("without state", ann, with("state", ""))
	rejected("with another state", ann, with("state", "1234.other.state"))
	rejected("in another browser", bob, callback)
	if page, err := ann.Open(callback, nil); err != nil || !strings.Contains(page.Text, " is connected</b>") {
		t.Fatalf("the real callback: %v %s", err, logintest.VisibleText(page.Text))
	}
	rejected("for the second time", ann, callback)
	ann.Wants(t, "crm", "")
	bob.Wants(t, "crm", "")
	if page, err := ann.Open(link, url.Values{"action": {"disconnect"}}); err != nil || page.Status != http.StatusForbidden {
		t.Errorf("a form without its token: %d %v", page.Status, err)
	}

	var made adminapi.CreatedToken
	c.RunJSON(&made, "token", "create", "as-ann", "--for", "corp#ann")
	impostor := c.UserWith("ann", made.Token)
	impostor.Wants(t, "crm", "someone else created")
	impostor.CLI().Says(4, "upstreams logout crm", "someone else created")
	if page, err := impostor.Open(c.URL+"/connections/-/signin", url.Values{"token": {made.Token}}); err != nil || page.Status != http.StatusForbidden {
		t.Errorf("signing in with that token: %d %v", page.Status, err)
	}
	c.RunJSON(&made, "token", "rotate", "bob")
	c.UserWith("bob", made.Token).Settles(t, "crm", "is not connected") // the administrator has seen the new secret

	clustertest.Eventually(t, "a token is refreshed", func() bool { ann.Wants(t, "crm", ""); return p.Counts().Refreshes > 0 })
	c.Says(0, "upstreams set crm --login personal --auth-param hint=x")
	ann.Settles(t, "crm", `"text":"ann"`)
	p.RevokeUser("ann") // the server repeats a rejected token in its response
	ann.Settles(t, "crm", "needs a new login")
	ann.Connect("crm")

	moved, elsewhere := p.Protect(t, oauthtest.Streamable(false))
	c.Says(2, "upstreams set crm --url "+elsewhere, "not connected for", "--login personal")
	c.Says(2, "upstreams add copy "+elsewhere+" --credential login-crm", "not connected for")
	c.Says(2, "upstreams set crm --url "+elsewhere+" --login personal --pool-size 99999999")
	ann.Wants(t, "crm", "")
	c.Says(0, "backup run")
	for _, flags := range []string{"--url " + elsewhere + " --login personal", "--login shared", "--scope more", "--unset login", "--header X-Key:1"} {
		c.Says(2, "upstreams set crm "+flags, "disconnect all of its accounts", "--yes")
	}
	c.Says(2, "upstreams set crm --login shared --yes --pool-size 99999999")
	ann.Wants(t, "crm", "")
	revoked := p.Counts().Revocations
	c.Says(0, "upstreams set crm --url "+elsewhere+" --login personal --yes", "all accounts were disconnected")
	if n := p.Counts().Revocations - revoked; n != 2 {
		t.Errorf("%d logins were revoked, want those of Ann and the administrator", n)
	}
	c.Says(5, "upstreams test crm", "upstreams login crm")
	ann.Settles(t, "crm", link)
	if n := moved.Tokens.Load(); n > 0 {
		t.Errorf("the new origin got %d tokens", n)
	}
	ann.Connect("crm")
	ann.Wants(t, "crm", "")
	c.Says(0, "connections rm --user corp#ann", "removed 1 connection (1 also revoked at the provider)")
	ann.Settles(t, "crm", "is not connected")
	c.Says(0, "audit ls --limit 1000 --on upstream/crm", "connections.connect", "connections.remove", "corp#ann")

	bundle := filepath.Join(t.TempDir(), "bundle.tar.gz")
	c.Must("debug", bundle)
	unpacked, err := exec.Command("tar", "-xzOf", bundle).Output()
	clustertest.Eventually(t, "spans arrive", func() bool { return strings.Contains(spans.String(), "whoami") })
	outputs := map[string]string{"the debug bundle": string(unpacked), "the traces": spans.String()}
	for _, command := range []string{"audit ls --limit 1000", "connections ls", "credentials ls", "upstreams ls", "upstreams show crm", "sessions ls --all"} {
		outputs[command] = c.Must(append(strings.Fields(command), "-o", "json")...)
	}
	for _, n := range c.Nodes {
		outputs["the log of "+n.ID] = n.Output.String()
	}
	for where, text := range outputs {
		if _, leak, found := strings.Cut(text, oauthtest.SecretPrefix); found || text == "" {
			clustertest.Violation(t, "%s is empty or has a secret: %v %.200s", where, err, leak)
		}
	}
	if found := fixture.Planted(t, append(c.DataDirs(), backups)...); len(found) > 0 {
		clustertest.Violation(t, "these files have a secret: %v", found)
	}
}

// TestLoginsInDev adds a server that requires OAuth without any flag.
func TestLoginsInDev(t *testing.T) {
	t.Parallel()
	p, home := fakes.StartProvider(t, time.Hour), t.TempDir()
	_, address := p.Protect(t, oauthtest.Streamable(false))
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	script := `"$0" upstreams add notes "$1" && "$0" tools call notes__whoami`
	cmd := exec.CommandContext(t.Context(), procs.Binary, "exec", "--", "sh", "-c", script, procs.Binary, address)
	cmd.Env = append(clustertest.Environment(home), "BROWSER="+self+" "+browserArg)
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "notes responded: 3 tools, 1 resource, 1 prompt") || !slices.Contains(strings.Fields(string(out)), "developer") {
		t.Errorf("%v\n%s", err, out)
	}
}

// browserArg makes the test binary act as the browser of the user "developer".
const browserArg = "test-browser"

func runBrowser(address string) error {
	res, err := http.Get(address + "&" + oauthtest.UserParam + "=developer")
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return errors.New(res.Status)
	}
	return nil
}
