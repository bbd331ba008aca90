package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/oauthtest"
)

// addOpen adds an upstream that needs no credential, and whose tool whoami returns "anyone".
func (c *signInCluster) addOpen(alias string) {
	_, address := serveAt(c.t, func(string) http.Handler {
		return oauthtest.Streamable(true)(oauthtest.UserServer("anyone", func() {}))
	})
	c.must("upstreams", "add", alias, address)
}

const fromAnyone = `"text":"anyone"`

func TestSignInGivesTheSameRightsAsAJWT(t *testing.T) {
	t.Parallel()
	c, idp := startSignInCluster(t, "auth.sign_in.check_interval=1s", "auth.sign_in.scopes=write", "log.level=debug")
	p := startProvider(t, time.Hour)
	_, address := p.protect(t, oauthtest.Streamable(false))
	c.addWithLogin("crm", address)
	c.addOpen("wiki")
	c.must("audit", "settings", "--calls")
	c.must("auth", "grant", "user", "group:corp#sales")
	c.must("auth", "mode", "enforce")
	editor := c.register("Editor")
	idp.SetGroups("ann", "sales")
	ann, bob := editor.signIn("ann", "crm"), editor.signIn("bob")
	ann.settles(t, "crm", `"text":"ann"`)
	bob.settles(t, "wiki", "404")
	ann.cli().says(4, "upstreams ls", "cannot be used for the admin API", "mcpraft login")
	ann.cli().says(4, "upstreams logout crm", "cannot be used for the admin API")
	if page, err := c.userWith("eve", "").open(c.url+"/connections/-/signin", url.Values{"token": {ann.token}}); err != nil || page.status != http.StatusForbidden {
		t.Errorf("a client's token opens the user's page: %v, %s", err, visibleText(page.text))
	}
	c.says(0, "auth sign-ins", corpID("ann"), corpID("bob"), "Editor", "dcr:")

	c.must("auth", "block", corpID("ann"))
	ann.settles(t, "crm", "blocked") // although her account is connected
	c.must("auth", "unblock", corpID("ann"))
	ann.settles(t, "crm", "401")
	ann = editor.signIn("ann")
	ann.settles(t, "crm", `"text":"ann"`)

	idp.SetGroups("bob", "sales")
	older := *bob.user
	eventually(t, "Bob's new group applies to his older token", func() bool {
		return bob.refresh() == "ok" && strings.Contains(older.call(t.Context(), "wiki", "whoami"), fromAnyone)
	})
	c.must("auth", "block", corpID("bob"))
	bob.settles(t, "wiki", "blocked")
	if _, err := c.userWith("bob", "").approve(editor.authorizeURL()); err == nil || !strings.Contains(err.Error(), "blocked") {
		t.Errorf("a blocked user signs in: %v", err)
	}
	c.must("auth", "unblock", corpID("bob"))
	bob.settles(t, "wiki", "401")
	bob = editor.signIn("bob")
	chat := c.register("Chat")
	chat.signIn("dan")
	c.must("auth", "block", "client:corp#"+c.signIns("dan")[0].Client)
	eventually(t, "a blocked client cannot sign in, and that is audited", func() bool {
		_, err := c.userWith("eve", "").approve(chat.authorizeURL())
		return err != nil && strings.Contains(c.must("audit", "ls", "--user", corpID("eve")), "refused")
	})
	for _, mistyped := range []string{"nope#ann", "group:corp#sales", "corp#*"} {
		c.says(2, "auth sign-out "+mistyped, "mcpraft auth sign-ins")
	}
	idp.RevokeUser("bob")
	eventually(t, "the provider's rejection ends the sign-in", func() bool { return bob.refresh() == "invalid_grant" })
	bob.settles(t, "wiki", "401")

	var streams sync.WaitGroup
	for _, n := range c.nodes {
		stream := ann.listen(t, "http://"+n.mcp+"/mcp")
		streams.Go(func() {
			if _, err := io.Copy(io.Discard, stream); os.IsTimeout(err) {
				t.Errorf("the stream at %s outlives the sign-out", n.id)
			}
		})
	}
	c.says(0, "auth sign-out "+corpID("ann")+" --connections", "ended 1 sign-in", "removed 1 connection")
	streams.Wait()
	ann.settles(t, "wiki", "401")
	if got := ann.refresh(); got != "invalid_grant" || idp.Counts().Revocations != 4 { // two were replaced after an unblock
		t.Errorf("after the sign-out: %s, %+v", got, idp.Counts())
	}

	ann = editor.signIn("ann")
	page, err := ann.open(c.url+"/connections/-/connect", nil)
	if err == nil {
		_, err = ann.submit(page) // the last form revokes the client
	}
	if err != nil || ann.refresh() != "invalid_grant" {
		t.Errorf("after Ann has revoked the client: %v", err)
	}
	c.says(0, "audit ls --limit 1000", "signins.authenticate", "signins.create", "signins.end", "signins.rejected", corpID("ann"))
	var everything strings.Builder
	everything.WriteString(c.must("audit", "ls", "--limit", "1000", "-o", "json"))
	for _, n := range c.nodes {
		everything.WriteString(n.output.String())
	}
	for _, secret := range []string{oauthtest.SecretPrefix, "mcpraft-access.", "mcpraft-refresh1."} {
		if strings.Contains(everything.String(), secret) {
			t.Errorf("the logs or the audit log contain %s", secret)
		}
	}
	if found := planted(t, c.dataDirs()...); len(found) > 0 {
		t.Errorf("these files have a token of the provider: %v", found)
	}
}

// listen opens a session and returns its stream, which fails with a timeout if it stays open.
func (u *user) listen(t *testing.T, endpoint string) io.Reader {
	t.Helper()
	session := u.dial(t, "", legacyEra, nil, &mcp.StreamableClientTransport{Endpoint: endpoint, HTTPClient: bearerClient(u.token), DisableStandaloneSSE: true})
	r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, endpoint, nil)
	r.Header = http.Header{"Accept": {"text/event-stream"}, "Mcp-Session-Id": {session.ID()}, "Mcp-Protocol-Version": {legacyEra}}
	res, err := (&http.Client{Transport: bearer(u.token), Timeout: patience}).Do(r)
	if err != nil || res.StatusCode != http.StatusOK {
		t.Fatal(res, err)
	}
	t.Cleanup(func() { res.Body.Close() })
	return res.Body
}

// TestSignInNeedsConsentInTheSameBrowser is the confused deputy attack and its relatives.
func TestSignInNeedsConsentInTheSameBrowser(t *testing.T) {
	t.Parallel()
	c, idp := startSignInCluster(t, "auth.sign_in.cimd=true")
	client := c.register(`<script>alert("x")</script>`)
	var back *url.URL
	victim, attacker := c.userWith("ann", "").stopping(&back), c.userWith("eve", "")
	if _, err := victim.approve(client.authorizeURL()); err != nil {
		t.Fatal(err)
	}
	rejected := func(what string, status int) func(webPage, error) {
		return func(p webPage, err error) {
			t.Helper()
			if err != nil || p.status != status || back != nil || idp.Counts().Logins != 1 {
				t.Errorf("%s: %d, %v, %v, %s", what, p.status, err, back, visibleText(p.text))
			}
		}
	}
	back = nil
	consent, err := victim.open(client.authorizeURL(), nil)
	rejected("a second request needs consent again", http.StatusOK)(consent, err)
	if strings.Contains(consent.text, "<script") || !strings.Contains(visibleText(consent.text), `<script>alert("x")</script> wants`) {
		t.Errorf("the client's name is not shown as text: %s", consent.text)
	}
	res, err := victim.browser.Get(client.authorizeURL())
	if err != nil || res.Body.Close() != nil || !strings.Contains(res.Header.Get("Content-Security-Policy"), "frame-ancestors 'none'") ||
		strings.Contains(res.Header.Get("Content-Security-Policy"), "form-action") || !strings.HasPrefix(res.Header.Get("Set-Cookie"), "__Host-") {
		t.Errorf("the headers of the consent page: %v, %v", res.Header, err)
	}

	foreign, err := attacker.open(client.authorizeURL(), nil)
	if err != nil {
		t.Fatal(err)
	}
	rejected("the attacker's form", http.StatusForbidden)(victim.submit(foreign, "issuer", "corp"))
	rejected("a form without its token", http.StatusForbidden)(victim.open(client.authorizeURL(), url.Values{"issuer": {"corp"}}))
	crossSite := *victim
	crossSite.browser = &http.Client{Jar: victim.browser.Jar, Transport: withHeaders{c.transport, http.Header{"Sec-Fetch-Site": {"cross-site"}}}}
	rejected("a form from another site", http.StatusForbidden)(crossSite.submit(consent, "issuer", "corp"))

	var atProvider string
	attacker.browser.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
		atProvider = r.URL.String()
		return http.ErrUseLastResponse
	}
	if _, err := attacker.submit(foreign, "issuer", "corp"); err != nil || !strings.HasPrefix(atProvider, idp.url) {
		t.Fatal(atProvider, err)
	}
	rejected("the provider's link from the attacker's consent", http.StatusForbidden)(victim.open(atProvider+"&"+oauthtest.UserParam+"=ann", nil))
	public, _ := url.Parse(c.url)
	for _, cookie := range victim.browser.Jar.Cookies(public) {
		swapped := c.userWith("eve", "").stopping(&back)
		if !strings.HasSuffix(cookie.Name, "consent") {
			continue
		}
		for _, name := range []string{"mcpraft-connections", "mcpraft-pending"} {
			swapped.browser.Jar.SetCookies(public, []*http.Cookie{{Name: "__Host-" + name, Value: cookie.Value}})
		}
		rejected("the consent cookie in the place of the others", http.StatusBadRequest)(swapped.open(c.url+"/connections/-/continue", url.Values{}))
	}
	rejected("Continue without a pending sign-in", http.StatusBadRequest)(victim.open(c.url+"/connections/-/continue", url.Values{}))
	rejected("an unknown redirect URI", http.StatusBadRequest)(victim.open(strings.Replace(client.authorizeURL(), "127.0.0.1%3A1", "evil.example", 1), nil))

	private := httptest.NewUnstartedServer(nil)
	private.Config.ConnState = func(net.Conn, http.ConnState) {
		t.Error("the gateway fetches a client's document from a private address")
	}
	private.StartTLS()
	defer private.Close()
	rejected("a private document", http.StatusServiceUnavailable)(victim.open(c.url+"/authorize?client_id="+url.QueryEscape(private.URL+"/client"), nil))

	for admin, want := range map[string]bool{"https://evil.example:7441": true, "": true, c.url: true, "http://127.0.0.1:1": true, "http://" + c.nodes[0].admin: false} {
		cli := *client
		cli.ClientID = "mcpraft-cli"
		if p, err := victim.open(cli.authorizeURL()+"&admin_api="+url.QueryEscape(admin), nil); err != nil || strings.Contains(p.text, "not an admin address") != want || strings.Contains(p.text, "Allow access?") == want {
			t.Errorf("the consent for a CLI that uses %q: %v, %s", admin, err, visibleText(p.text))
		}
	}

	if _, err := victim.submit(consent); err != nil || back.Query().Get("error") != "access_denied" || back.Query().Get("state") != "state" || back.Query().Has("code") {
		t.Errorf("after Cancel: %v, %v", back, err)
	}
	if _, err := victim.open(strings.Replace(client.authorizeURL(), "S256", "plain", 1), nil); err != nil || back.Query().Get("error") != "invalid_request" {
		t.Errorf("without S256: %v, %v", back, err)
	}
}

func TestSignInsSurviveEverythingButARestore(t *testing.T) {
	t.Parallel()
	c, _ := startSignInCluster(t)
	c.addOpen("wiki")
	ann := c.register("Editor").signIn("ann")
	copies := make([]signedIn, 20)
	var all sync.WaitGroup
	for i := range copies {
		copies[i] = signedIn{new(*ann.user), ann.client, ann.refreshToken}
		all.Go(func() { copies[i].refresh() })
	}
	all.Wait()
	if slices.ContainsFunc(copies, func(s signedIn) bool {
		return s.refreshToken == ann.refreshToken || s.refreshToken != copies[0].refreshToken
	}) {
		t.Fatalf("concurrent refreshes did not all get the same successor: %+v", copies)
	}
	ann = &copies[0]

	c.must("keys", "rotate")
	for i := range c.nodes {
		c.again(i)
	}
	ann.settles(t, "wiki", fromAnyone)
	c.nodes[0].Kill()
	c.nodes[1].Kill()
	if got := ann.refresh(); got != "temporarily_unavailable" {
		t.Errorf("without a quorum: %s", got)
	}
	c.Start(0)
	c.Start(1)
	eventually(t, "the refresh succeeds", func() bool { return ann.refresh() == "ok" })
	ann.settles(t, "wiki", fromAnyone)

	snapshot := filepath.Join(c.dir, "state.snapshot")
	c.must("snapshot", "save", snapshot)
	for i, n := range c.nodes {
		n.Kill()
		c.Wipe(i)
	}
	c.must("snapshot", "restore", snapshot, "--config", c.nodes[0].config(), "--yes")
	c.joinFirst()
	ann.settles(t, "wiki", "401")
	if got := ann.refresh(); got != "invalid_grant" || len(c.signIns("ann")) > 0 {
		t.Errorf("after a restore: %s", got)
	}
	ann.client.signIn("ann").settles(t, "wiki", fromAnyone)
}

func TestSignInWaitsForTheUpgrade(t *testing.T) {
	t.Parallel()
	idp, c := startProvider(t, time.Hour), newSignInCluster(t)
	idp.SetClient("web", "secret")
	c.nodes[2].program = buildRelease(t, secondRelease)
	c.Start(2) // that release does not know auth.sign_in
	c.settings = c.signInSettings(idp.url)
	for i := range 2 {
		c.Start(i)
	}
	c.Ready(0)
	through := *c.loginCluster
	through.url = "http://" + c.nodes[0].mcp
	client := (&signInCluster{loginCluster: &through}).register("Editor")
	if _, err := through.userWith("ann", "").approve(client.authorizeURL()); err == nil || !strings.Contains(err.Error(), "503") || !strings.Contains(err.Error(), "cluster version 3") {
		t.Errorf("beside an older node: %v", err)
	}
	c.nodes[2].program = ""
	c.again(2)
	c.awaitClusterVersion(fsm.MaxVersion)
	eventually(t, "every node has the new version", func() bool {
		_, err := c.userWith("ann", "").approve(c.register("Editor").authorizeURL())
		return err == nil
	})
}

// A cliUser runs commands with a home directory of its own.
type cliUser struct {
	*user
	home string
}

// login signs the CLI in as if over SSH.
func (c *signInCluster) login(name string) cliUser {
	return c.loginAs(cliUser{c.userWith(name, ""), c.t.TempDir()})
}

func (c *signInCluster) loginAs(u cliUser) cliUser {
	out := u.runSigningIn(c.t, u.env(), true, binary, "login", "--addr", "http://"+c.nodes[1].admin, "--sso", "--no-browser")
	if !strings.Contains(out, "logged in as user:"+corpID(u.name)) {
		c.t.Fatal(out)
	}
	return u
}

func (u cliUser) env() []string {
	return append(environment(u.home), "SSL_CERT_FILE="+filepath.Join(u.c.dir, "ca.crt"), "NODE_EXTRA_CA_CERTS="+filepath.Join(u.c.dir, "ca.crt"))
}

func (u cliUser) command(ctx context.Context, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, binary, strings.Fields(line)...)
	cmd.Dir, cmd.Env = u.home, u.env()
	return cmd
}

func (u cliUser) says(code int, line string, words ...string) string {
	t := u.c.t
	t.Helper()
	cmd := u.command(t.Context(), line)
	out, _ := cmd.CombinedOutput() // the exit code is checked
	if cmd.ProcessState.ExitCode() != code || slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(string(out), word) }) {
		t.Errorf("mcpraft %s: %v, want exit code %d and %q\n%s", line, cmd.ProcessState, code, words, out)
	}
	return string(out)
}

func TestSignInOfTheCLI(t *testing.T) {
	t.Parallel()
	c, idp := startSignInCluster(t, "auth.sign_in.token_lifetime=2s")
	c.addOpen("wiki")
	c.Listed(1)
	ann := c.login("ann")
	ann.says(2, "login --sso --no-browser --addr "+c.url, "not an admin address", "use --addr http://"+c.nodes[0].admin)
	ann.says(2, "login --sso --no-browser --addr http://"+c.nodes[0].admin+",http://127.0.0.1:1", "127.0.0.1:1: it is not an admin address")
	ann.says(2, "auth whoami --context "+c.nodes[1].admin+" --addr 127.0.0.1:1", "not an admin address")
	ann.says(0, "auth whoami --context "+c.nodes[1].admin+" --addr "+c.nodes[2].admin)
	ann.says(4, "upstreams rm wiki", "permission denied")
	ann.says(0, "tools call wiki__whoami", "anyone")
	c.must("auth", "grant", "admin", corpID("ann"))
	eventually(t, "the role applies", func() bool { return ann.command(t.Context(), "upstreams disable wiki").Run() == nil })
	ann.says(0, "upstreams enable wiki")
	c.Listed(1)

	for _, state := range []string{"Claude Code, connected", "already connected"} {
		ann.says(0, "connect claude-code --file mcp.json", state, "the client asks you to sign in")
	}
	if text, err := os.ReadFile(filepath.Join(ann.home, "mcp.json")); err != nil || !strings.Contains(string(text), c.url+"/mcp") || strings.Contains(string(text), "Bearer") {
		t.Errorf("%s, %v", text, err)
	}
	ann.says(0, "connect claude-code --file mcp.json --undo", "disconnected")

	// A bridge and other commands share the context while its tokens are replaced many times.
	bridge := ann.dial(t, "", legacyEra, nil, &mcp.CommandTransport{Command: ann.command(t.Context(), "stdio")})
	tokens := make(map[string]bool)
	eventually(t, "three renewals", func() bool {
		var commands sync.WaitGroup
		for _, line := range []string{"auth whoami", "auth whoami", "context add other --addr 127.0.0.1:1"} {
			commands.Go(func() { ann.says(0, line) })
		}
		commands.Wait()
		if got, err := bridge.tool(t.Context(), "wiki__whoami", nil); got != "anyone" {
			t.Fatalf("through the bridge: %q, %v", got, err)
		}
		tokens[ann.says(0, "token show")] = true
		return len(tokens) > 3
	})

	t.Run("token exchange", func(t *testing.T) {
		_, address := serveAt(t, func(address string) *oauthtest.Server {
			return oauthtest.NewServer(address, "", func(token string) (user, scope string) {
				if user, scope = idp.Verify(token); scope != "hr-api read" {
					return "", ""
				}
				return user, scope
			}, oauthtest.Streamable(false))
		})
		ann.says(0, "upstreams add hr "+address+" --login exchange --audience other --scope read", "upstreams login hr --catalog")
		ann.says(6, "upstreams login hr --catalog", "rejected the token")
		ann.says(0, "upstreams set hr --audience hr-api", "hr responded: 3 tools")
		bob := c.register("Editor").signIn("bob")
		eventually(t, "Bob's call", func() bool {
			return bob.refresh() == "ok" && strings.Contains(bob.call(t.Context(), "hr", "whoami"), `"text":"bob"`)
		})
		c.user("robot").wants(t, "hr", "needs a token from the identity provider")
		c.says(5, "upstreams test hr", "mcpraft login")
	})

	c.says(0, "doctor"+c.configured(0), c.url+"/connections/-/callback", "/console/callback", "does not reject the client")
	idp.SetClient("web", "changed")
	c.says(8, "doctor"+c.configured(0), "rejects the client web")
	idp.SetClient("web", "secret")

	ann.says(0, "logout")
	if list := c.signIns("ann"); len(list) > 0 {
		t.Errorf("after the logout: %+v", list)
	}
	ann = c.login("ann")
	c.says(0, "auth sign-out "+corpID("ann")+" --id "+c.signIns("ann")[0].ID, "ended 1 sign-in")
	eventually(t, "the CLI asks for a login", func() bool {
		out, err := ann.command(t.Context(), "auth whoami").CombinedOutput()
		return err != nil && strings.Contains(string(out), "run: mcpraft login")
	})
	bridge = c.loginAs(ann).dial(t, "", legacyEra, nil, &mcp.CommandTransport{Command: ann.command(t.Context(), "stdio")})
	c.must("auth", "sign-out", corpID("ann"))
	c.loginAs(ann)
	if got, err := bridge.tool(t.Context(), "wiki__whoami", nil); got != "anyone" {
		t.Errorf("a running bridge after a new login: %q, %v", got, err)
	}
	piped := ann.command(t.Context(), "login") // scripts still pipe an API token
	piped.Stdin = strings.NewReader(c.token)
	if out, err := piped.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

// TestSignInIsOffByDefault checks that a cluster with only a console login issues no tokens.
func TestSignInIsOffByDefault(t *testing.T) {
	t.Parallel()
	idp, c := startIDP(t, ""), NewCluster(t, "e2e", 1)
	c.settings = append(idp.settings(), "auth.issuers.corp.login.client_id=gateway")
	c.StartAll()
	for path, want := range map[string]string{"/register": "404", "/token": "404", "/revoke": "404", "/authorize": "404", "/.well-known/oauth-authorization-server": idp.URL + "/token"} {
		res, err := http.Get("http://" + c.nodes[0].mcp + path)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(res.Body) // a truncated body matches nothing
		if res.Body.Close(); !strings.Contains(fmt.Sprint(res.StatusCode, string(body)), want) {
			t.Errorf("%s: %s %s", path, res.Status, body)
		}
	}
	c.says(2, "upstreams add hr https://hr.example/mcp --login exchange", "auth.sign_in")
	if _, talk, code := mcpraft(t, c.dir, "login", "--addr", c.nodes[0].admin, "--sso"); code == 0 || !strings.Contains(talk, "has no auth.sign_in") {
		t.Errorf("%d %s", code, talk)
	}
}
