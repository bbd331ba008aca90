package e2e

import (
	"context"
	"errors"
	"fmt"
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

	"github.com/mcpraft/mcpraft/internal/oauthtest"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// TestLoginsKeepUsersApart calls every kind of upstream with every method, transport and era.
func TestLoginsKeepUsersApart(t *testing.T) {
	t.Parallel()
	c, p := newLoginCluster(t).start(), startProvider(t, time.Hour)
	alice, bob := c.user("alice"), c.user("bob")
	servers := make(map[string]*oauthtest.Server)
	for alias, transport := range map[string]func(*mcp.Server) http.Handler{
		"old": oauthtest.Streamable(false), "new": oauthtest.Streamable(true),
		"ws": func(s *mcp.Server) http.Handler { return webSocketsOf(s) },
		"sse": func(s *mcp.Server) http.Handler {
			return mcp.NewSSEHandler(func(*http.Request) *mcp.Server { return s }, nil)
		},
	} {
		var address string
		servers[alias], address = p.protect(t, transport)
		if alias == "ws" {
			address = "ws" + strings.TrimPrefix(address, "http")
		}
		c.addWithLogin(alias, address, "--session-mode", "shared") // the mode cannot make users share a session
		alice.connect(alias)
		bob.connect(alias)
	}
	c.Listed(len(servers))
	c.must("virtual", "put", "all", "--tools", "old__whoami")

	for _, era := range []string{legacyEra, modernEra} {
		for alias := range servers {
			for _, by := range []string{"streamable-http", "stdio", "tcp", "websocket", "sse"} {
				t.Run(era+"/"+alias+"/"+by, func(t *testing.T) {
					for _, u := range []*user{alice, bob} {
						if by == "stdio" || by == "websocket" { // the bridge asks the admin API unless it has the URL
							u.usesOwnAccount(t, u.dial(t, "", era, nil, u.bridge(by, alias)), "")
						} else {
							u.usesOwnAccount(t, u.dial(t, "", era, nil, u.cli().transportTo(t, by, c.tcp[2], c.url, alias)), "")
						}
					}
				})
			}
			t.Run(era+"/"+alias+"/aggregate", func(t *testing.T) {
				for _, u := range []*user{alice, bob} {
					u.usesOwnAccount(t, u.dial(t, "/mcp", era, nil), alias+"__")
				}
			})
			if alias != "new" || era == modernEra { // a stateless server has no stream for legacy clients
				t.Run(era+"/"+alias+"/notifications", func(t *testing.T) { hearsOnlyOwnUpdates(t, alias, era, alice, bob) })
			}
		}
		for _, u := range []*user{alice, bob} {
			if got, err := u.dial(t, "/servers/all/mcp", era, nil).tool(t.Context(), "whoami", nil); got != u.name {
				t.Errorf("%s at a virtual server: %q, %v", u.name, got, err)
			}
			if got, err := u.dial(t, "/mcp/find", era, nil).tool(t.Context(), "call_tool", map[string]any{"tool_name": "new__whoami"}); got != u.name {
				t.Errorf("%s through call_tool: %q, %v", u.name, got, err)
			}
		}
	}
	if listed, err := alice.dial(t, "/mcp", legacyEra, nil).ListResources(t.Context(), nil); err != nil || len(listed.Resources) > 0 {
		t.Errorf("the catalog has the resources of the listing account: %+v, %v", listed, err)
	}

	c.must("upstreams", "cache", "new", "--tool", "whoami", "--ttl", "1h", "--public")
	eventually(t, "results come from the cache", func() bool {
		before := servers["new"].Calls.Load()
		for range 3 {
			alice.wants(t, "new", "")
			bob.wants(t, "new", "")
		}
		return servers["new"].Calls.Load() == before
	})
	alice.cli().says(0, "upstreams logout new", "the provider revoked the tokens")
	alice.settles(t, "new", "is not connected")

	p.RevokeUser("bob")
	for _, alias := range []string{"old", "sse"} {
		bob.settles(t, alias, "needs a new login")
		alice.settles(t, alias, `"text":"alice"`)
	}
	c.says(0, "connections ls old", "mcpraft#bob", "needs login", "invalid_grant")
	c.says(0, "status")
	for alias, s := range servers {
		if n := s.SharedSessions.Load(); n > 0 {
			t.Errorf("%s got %d requests in another user's session", alias, n)
		}
	}
}

// bridge returns mcpraft stdio for an upstream, with the user's token.
func (u *user) bridge(by, alias string) mcp.Transport {
	args := u.cli().stdio(alias)
	if by == "websocket" {
		args = append(args, "--via", "ws://"+u.c.nodes[1].mcp)
	}
	cmd := exec.Command(binary, args...)
	cmd.Env = append(environment(u.c.dir), "MCPRAFT_MCP_ADDR="+u.c.url)
	return &mcp.CommandTransport{Command: cmd}
}

// usesOwnAccount checks a tool and a prompt whose names have prefix, and without a prefix also the
// resources.
func (u *user) usesOwnAccount(t *testing.T, g *goClient, prefix string) {
	t.Helper()
	defer g.Close()
	if got, err := g.tool(t.Context(), prefix+"whoami", nil); got != u.name {
		t.Errorf("%s: the tool returns %q, %v", u.name, got, err)
	}
	if got, err := g.GetPrompt(t.Context(), &mcp.GetPromptParams{Name: prefix + "greet"}); err != nil || got.Description != u.name {
		t.Errorf("%s: the prompt is %+v, %v", u.name, got, err)
	}
	if prefix != "" {
		return
	}
	if got, err := g.ReadResource(t.Context(), &mcp.ReadResourceParams{URI: oauthtest.ProfileURI}); err != nil || got.Contents[0].Text != u.name {
		t.Errorf("%s: the resource is %+v, %v", u.name, got, err)
	}
	if got, err := g.ListResources(t.Context(), nil); err != nil || len(got.Resources) != 1 || got.Resources[0].Name != u.name {
		t.Errorf("%s: the resources are %+v, %v", u.name, got, err)
	}
}

// subscribe opens a session that counts the user's own updates, and fails the test for any other.
func (u *user) subscribe(t *testing.T, alias, era string) (*goClient, *atomic.Int64) {
	t.Helper()
	heard := new(atomic.Int64)
	g := u.dial(t, "/servers/"+alias+"/mcp", era, &mcp.ClientOptions{ResourceUpdatedHandler: func(_ context.Context, r *mcp.ResourceUpdatedNotificationRequest) {
		switch from := r.Params.Meta["user"]; from {
		case u.name:
			heard.Add(1)
		case nil: // the gateway reports a gap
		default:
			t.Errorf("%s got a notification for %s", u.name, from)
		}
	}})
	if err := g.Subscribe(t.Context(), &mcp.SubscribeParams{URI: oauthtest.ProfileURI}); err != nil {
		t.Fatal(err)
	}
	return g, heard
}

func hearsOnlyOwnUpdates(t *testing.T, alias, era string, users ...*user) {
	var sessions []*goClient
	var counts []*atomic.Int64
	for _, u := range users {
		g, heard := u.subscribe(t, alias, era)
		sessions, counts = append(sessions, g), append(counts, heard)
	}
	for i, g := range sessions {
		eventually(t, users[i].name+" gets updates", func() bool {
			if _, err := g.tool(t.Context(), "announce", nil); err != nil {
				t.Fatal(err)
			}
			return counts[i].Load() > 1
		})
	}
}

// TestLoginsAreOfferedToCallers covers calls without a usable account.
func TestLoginsAreOfferedToCallers(t *testing.T) {
	t.Parallel()
	c, p := newLoginCluster(t).start(), startProvider(t, time.Hour)
	server, address := p.protect(t, oauthtest.Streamable(false))
	link := c.url + "/connections/crm"
	c.says(0, "upstreams add crm "+address, "requires an OAuth login", "--login personal", "--login shared")
	c.says(0, "upstreams set crm --login personal", "issuer             "+p.url, "(dynamic, client_secret_basic)", link+"/callback", "upstreams login crm --catalog")
	c.says(0, "upstreams ls", "needs login")
	c.says(0, "status")
	early := c.user("early")
	early.wants(t, "crm", link)
	early.connect("crm") // users need not wait for the catalog
	early.wants(t, "crm", "")
	early.cli().says(4, "upstreams login crm --catalog", "only an administrator")
	c.userWith("admin", c.token).loginOverSSH("crm", "--catalog")
	c.Listed(1)
	c.says(0, "upstreams test crm", "whoami")
	c.says(0, "connections rm --user token/deleted", "removed 0 connections")
	_, modern := p.protect(t, oauthtest.Streamable(true))
	c.addWithLogin("new", modern)
	c.Listed(2)

	for i, test := range []struct{ endpoint, era, tool string }{
		{"/mcp", legacyEra, "crm__whoami"},
		{"/mcp", modernEra, "crm__whoami"},
		{"/servers/crm/mcp", legacyEra, "whoami"},
		{"/servers/new/mcp", legacyEra, "whoami"},
		{"/servers/new/mcp", modernEra, "whoami"},
	} {
		t.Run(test.era+test.endpoint, func(t *testing.T) {
			u, before := c.user(fmt.Sprint("user", i)), server.Calls.Load()
			plain := u.dial(t, test.endpoint, test.era, nil)
			if list, err := plain.ListTools(t.Context(), nil); err != nil || len(list.Tools) < 3 {
				t.Errorf("the tools before the login: %+v, %v", list, err)
			}
			result, err := plain.CallTool(t.Context(), &mcp.CallToolParams{Name: test.tool})
			if err != nil || !result.IsError || !strings.Contains(result.Content[0].(*mcp.TextContent).Text, c.url+"/connections/") {
				t.Errorf("a client without elicitation gets %+v, %v", result, err)
			}
			if _, err = plain.GetPrompt(t.Context(), &mcp.GetPromptParams{Name: strings.Replace(test.tool, "whoami", "greet", 1)}); err == nil || !strings.Contains(err.Error(), c.url+"/connections/") {
				t.Errorf("a prompt fails with %v", err)
			}

			action, connected := "decline", make(chan error, 1)
			eliciting := u.dial(t, test.endpoint, test.era, &mcp.ClientOptions{
				Capabilities: &mcp.ClientCapabilities{Elicitation: &mcp.ElicitationCapabilities{URL: &mcp.URLElicitationCapabilities{}}},
				ElicitationHandler: func(_ context.Context, r *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
					if action == "accept" {
						go func() { connected <- u.connectAt(r.Params.URL) }()
					}
					return &mcp.ElicitResult{Action: action}, nil
				},
			})
			if _, err := eliciting.tool(t.Context(), test.tool, nil); err == nil || !strings.Contains(err.Error(), "/connections/") || server.Calls.Load() != before {
				t.Errorf("after the user declines: %v", err)
			}
			action = "accept"
			if got, err := eliciting.tool(t.Context(), test.tool, nil); got != u.name {
				t.Fatalf("after the user accepts: %q, %v", got, err)
			}
			if err := <-connected; err != nil {
				t.Error(err)
			}
			if got, err := plain.tool(t.Context(), test.tool, nil); got != u.name {
				t.Errorf("a session from before the login: %q, %v", got, err)
			}
		})
	}

	t.Run("more scopes", func(t *testing.T) {
		if got := early.call(t.Context(), "crm", "erase"); !strings.Contains(got, "needs more permissions") || !strings.Contains(got, link) {
			t.Errorf("without the scope: %s", got)
		}
		early.connect("crm")
		eventually(t, "the call succeeds", func() bool { return strings.Contains(early.call(t.Context(), "crm", "erase"), `"text":"early"`) })
		c.says(0, "connections ls crm --user token/early -o yaml", "- read", "- write")
	})

	t.Run("a server that rejects every token", func(t *testing.T) {
		_, address := serveAt(t, func(address string) *oauthtest.Server {
			return oauthtest.NewServer(address, p.url, func(string) (string, string) { return "", "" }, nil)
		})
		c.must("upstreams", "add", "never", address, "--login", "personal", "--wait", "0")
		early.connect("never")
		before, began := p.Counts().Refreshes, time.Now()
		for range 9 {
			early.wants(t, "never", "rejected by the server (HTTP 401)")
		}
		if n := p.Counts().Refreshes - before; n == 0 || n > 1+int(time.Since(began)/(10*time.Second)) {
			t.Errorf("9 rejected calls caused %d refreshes", n)
		}
	})

	t.Run("shared", func(t *testing.T) {
		c.says(0, "upstreams add team "+address+" --login shared", "run: mcpraft upstreams login team\n")
		early.wants(t, "team", "an administrator can run: mcpraft upstreams login team")
		early.cli().says(4, "upstreams logout team", "only an administrator")
		c.userWith("robot", c.token).loginOverSSH("team")
		early.wants(t, "team", `"text":"robot"`)
	})
}

// TestLoginsBelongToTheirUser tries to connect or use an account as someone else.
func TestLoginsBelongToTheirUser(t *testing.T) {
	t.Parallel()
	corp, p, spans := startIDP(t, ""), startProvider(t, 2*time.Second), new(bodyRecorder)
	_, collector := serveAt(t, func(string) *bodyRecorder { return spans })
	backups := t.TempDir()
	c := newLoginCluster(t, append(corp.settings(), "auth.issuers.corp.console.client_id=gateway", "log.level=debug",
		"telemetry.otlp.endpoint="+collector, "telemetry.traces.sample=100%", "backup.destination.type=local", "backup.destination.path="+backups)...).start()
	c.must("audit", "settings", "--calls")
	_, address := p.protect(t, oauthtest.Streamable(false))
	c.addWithLogin("crm", address)
	link := c.url + "/connections/crm"

	ann := c.userWith("ann", corp.sign(t, "mcp", "ann", []string{everybody})) // the IdP signs every browser in as ann
	bob := c.user("bob")
	ann.wants(t, "crm", link)
	if _, err := bob.open(c.url+"/connections/-/signin", url.Values{"token": {bob.token}}); err != nil {
		t.Fatal(err)
	}
	bob.connect("crm") // with the link that Ann got
	bob.wants(t, "crm", "")
	ann.wants(t, "crm", link)

	page, err := ann.open(link, nil)
	if err != nil || !strings.Contains(page.text, "corp#ann") {
		t.Fatalf("after the sign-in at the IdP: %v %s", err, visibleText(page.text))
	}
	follow := ann.browser.CheckRedirect
	var authorize string
	ann.browser.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
		authorize = r.URL.String()
		return http.ErrUseLastResponse
	}
	_, err = ann.submit(page, "action", "connect")
	ann.browser.CheckRedirect = follow
	if err != nil {
		t.Fatal(err)
	}
	callback := ann.browseUntil(authorize, "/connections/crm/callback")
	with := func(name, value string) string {
		changed, _ := url.Parse(callback)
		query := changed.Query()
		if query.Set(name, value); value == "" {
			query.Del(name)
		}
		return link + "/callback?" + query.Encode()
	}
	rejected := func(what string, u *user, address string) {
		t.Helper()
		logins := p.Counts().Logins
		if page, err := u.open(address, nil); err != nil || page.status != http.StatusBadRequest || p.Counts().Logins != logins {
			t.Errorf("a callback %s: %d %v %s", what, page.status, err, visibleText(page.text))
		}
	}
	rejected("without state", ann, with("state", ""))
	rejected("with another state", ann, with("state", "1234.other.state"))
	rejected("in another browser", bob, callback)
	if page, err := ann.open(callback, nil); err != nil || !strings.Contains(page.text, " is connected</b>") {
		t.Fatalf("the real callback: %v %s", err, visibleText(page.text))
	}
	rejected("for the second time", ann, callback)
	ann.wants(t, "crm", "")
	bob.wants(t, "crm", "")
	if page, err := ann.open(link, url.Values{"action": {"disconnect"}}); err != nil || page.status != http.StatusForbidden {
		t.Errorf("a form without its token: %d %v", page.status, err)
	}

	var made adminapi.CreatedToken
	c.RunJSON(&made, "token", "create", "as-ann", "--for", "corp#ann")
	impostor := c.userWith("ann", made.Token)
	impostor.wants(t, "crm", "someone else created")
	impostor.cli().says(4, "upstreams logout crm", "someone else created")
	if page, err := impostor.open(c.url+"/connections/-/signin", url.Values{"token": {made.Token}}); err != nil || page.status != http.StatusForbidden {
		t.Errorf("signing in with that token: %d %v", page.status, err)
	}
	c.RunJSON(&made, "token", "rotate", "bob")
	c.userWith("bob", made.Token).settles(t, "crm", "is not connected") // the administrator has seen the new secret

	eventually(t, "a token is refreshed", func() bool { ann.wants(t, "crm", ""); return p.Counts().Refreshes > 0 })
	c.says(0, "upstreams set crm --login personal --auth-param hint=x")
	ann.settles(t, "crm", `"text":"ann"`)
	p.RevokeUser("ann") // the server repeats a rejected token in its response
	ann.settles(t, "crm", "needs a new login")
	ann.connect("crm")

	moved, elsewhere := p.protect(t, oauthtest.Streamable(false))
	c.says(2, "upstreams set crm --url "+elsewhere, "not connected for", "--login personal")
	c.says(2, "upstreams add copy "+elsewhere+" --credential login-crm", "not connected for")
	c.says(2, "upstreams set crm --url "+elsewhere+" --login personal --pool-size 99999999")
	ann.wants(t, "crm", "")
	c.says(0, "backup run")
	for _, flags := range []string{"--url " + elsewhere + " --login personal", "--login shared", "--scope more", "--unset login", "--header X-Key:1"} {
		c.says(2, "upstreams set crm "+flags, "disconnect all of its accounts", "--yes")
	}
	c.says(2, "upstreams set crm --login shared --yes --pool-size 99999999")
	ann.wants(t, "crm", "")
	revoked := p.Counts().Revocations
	c.says(0, "upstreams set crm --url "+elsewhere+" --login personal --yes", "all accounts were disconnected")
	if n := p.Counts().Revocations - revoked; n != 2 {
		t.Errorf("%d logins were revoked, want those of Ann and the administrator", n)
	}
	c.says(5, "upstreams test crm", "upstreams login crm")
	ann.settles(t, "crm", link)
	if n := moved.Tokens.Load(); n > 0 {
		t.Errorf("the new origin got %d tokens", n)
	}
	ann.connect("crm")
	ann.wants(t, "crm", "")
	c.says(0, "connections rm --user corp#ann", "removed 1 connection (1 also revoked at the provider)")
	ann.settles(t, "crm", "is not connected")
	c.says(0, "audit ls --limit 1000 --on upstream/crm", "connections.connect", "connections.remove", "corp#ann")

	bundle := filepath.Join(t.TempDir(), "bundle.tar.gz")
	c.must("debug", bundle)
	unpacked, err := exec.Command("tar", "-xzOf", bundle).Output()
	eventually(t, "spans arrive", func() bool { return strings.Contains(spans.String(), "whoami") })
	outputs := map[string]string{"the debug bundle": string(unpacked), "the traces": spans.String()}
	for _, command := range []string{"audit ls --limit 1000", "connections ls", "credentials ls", "upstreams ls", "upstreams show crm", "sessions ls --all"} {
		outputs[command] = c.must(append(strings.Fields(command), "-o", "json")...)
	}
	for _, n := range c.nodes {
		outputs["the log of "+n.id] = n.output.String()
	}
	for where, text := range outputs {
		if _, leak, found := strings.Cut(text, oauthtest.SecretPrefix); found || text == "" {
			t.Errorf("%s is empty or has a secret: %v %.200s", where, err, leak)
		}
	}
	if found := planted(t, append(c.dataDirs(), backups)...); len(found) > 0 {
		t.Errorf("these files have a secret: %v", found)
	}
}

// TestLoginsRaiseAlarms changes the client's secret at the provider, and revokes the listing account.
func TestLoginsRaiseAlarms(t *testing.T) {
	t.Parallel()
	c, p := newLoginCluster(t).start(), startProvider(t, time.Second)
	_, address := p.protect(t, oauthtest.Streamable(true))
	p.SetClient("gateway", "first")
	c.write("secret", "first\n")
	c.addWithLogin("crm", address, "--client-id", "gateway", "--client-secret-file", "secret")
	alice := c.user("alice")
	alice.connect("crm")
	c.says(0, "upstreams set crm --scope read --scope extra", "gateway (preregistered, client_secret_basic)") // retains the secret
	status := func(want string, present bool) {
		t.Helper()
		eventually(t, fmt.Sprintf("the status has %q: %v", want, present), func() bool {
			alice.call(t.Context(), "crm", "whoami")
			_, _, _ = c.Run("upstreams", "refresh", "crm")
			out, talk, _ := c.Run("status")
			return strings.Contains(out+talk, want) == present
		})
	}
	p.SetClient("gateway", "second")
	status("mcpraft upstreams set crm --login personal --client-secret-file FILE", true)
	c.write("secret", "second\n")
	c.says(0, "upstreams set crm --login personal --client-secret-file secret --wait 0")
	alice.settles(t, "crm", `"text":"alice"`)
	status("--client-secret-file", false)

	p.RevokeUser("admin")
	status("mcpraft upstreams login crm --catalog", true)
	alice.wants(t, "crm", "")
	if got, err := alice.dial(t, "/mcp", legacyEra, nil).tool(t.Context(), "crm__whoami", nil); got != "alice" {
		t.Errorf("the last listing is no longer in use: %q, %v", got, err)
	}
	c.userWith("admin", c.token).loginOverSSH("crm", "--catalog")
	status("--catalog", false)
	if logins := p.Counts().Logins; logins != 3 {
		t.Errorf("%d logins, want 3", logins)
	}
}

// TestLoginsInDev adds a server that requires OAuth without any flag.
func TestLoginsInDev(t *testing.T) {
	t.Parallel()
	p, home := startProvider(t, time.Hour), t.TempDir()
	_, address := p.protect(t, oauthtest.Streamable(false))
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	script := `"$0" upstreams add notes "$1" && "$0" tools call notes__whoami`
	cmd := exec.CommandContext(t.Context(), binary, "exec", "--", "sh", "-c", script, binary, address)
	cmd.Env = append(environment(home), "BROWSER="+self+" "+browserArg)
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
