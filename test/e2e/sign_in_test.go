package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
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

func TestSignInGivesTheSameRightsAsAJWT(t *testing.T) {
	t.Parallel()
	c, idp := logintest.StartSignInCluster(t, "auth.sign_in.check_interval=1s", "auth.sign_in.scopes=write", "log.level=debug")
	p := fakes.StartProvider(t, time.Hour)
	_, address := p.Protect(t, oauthtest.Streamable(false))
	c.AddWithLogin("crm", address)
	c.AddOpen("wiki")
	c.Must("audit", "settings", "--calls")
	c.Must("auth", "grant", "user", "group:corp#sales")
	c.Must("auth", "mode", "enforce")
	editor := c.RegisterClient("Editor")
	idp.SetGroups("ann", "sales")
	ann, bob := editor.SignIn("ann", "crm"), editor.SignIn("bob")
	ann.Settles(t, "crm", `"text":"ann"`)
	bob.Settles(t, "wiki", "404")
	ann.CLI().Says(4, "upstreams ls", "cannot be used for the admin API", "mcpraft login")
	ann.CLI().Says(4, "upstreams logout crm", "cannot be used for the admin API")
	if page, err := c.UserWith("eve", "").Open(c.URL+"/connections/-/signin", url.Values{"token": {ann.Token}}); err != nil || page.Status != http.StatusForbidden {
		t.Errorf("a client's token opens the user's page: %v, %s", err, logintest.VisibleText(page.Text))
	}
	c.Says(0, "auth sign-ins", logintest.CorpID("ann"), logintest.CorpID("bob"), "Editor", "dcr:")

	c.Must("auth", "block", logintest.CorpID("ann"))
	ann.Settles(t, "crm", "blocked") // although her account is connected
	c.Must("auth", "unblock", logintest.CorpID("ann"))
	ann.Settles(t, "crm", "401")
	ann = editor.SignIn("ann")
	ann.Settles(t, "crm", `"text":"ann"`)

	idp.SetGroups("bob", "sales")
	older := *bob.User
	clustertest.Eventually(t, "Bob's new group applies to his older token", func() bool {
		return bob.Refresh() == "ok" && strings.Contains(older.Call(t.Context(), "wiki", "whoami"), logintest.FromAnyone)
	})
	c.Must("auth", "block", logintest.CorpID("bob"))
	bob.Settles(t, "wiki", "blocked")
	if _, err := c.UserWith("bob", "").Approve(editor.AuthorizeURL()); err == nil || !strings.Contains(err.Error(), "blocked") {
		t.Errorf("a blocked user signs in: %v", err)
	}
	c.Must("auth", "unblock", logintest.CorpID("bob"))
	bob.Settles(t, "wiki", "401")
	bob = editor.SignIn("bob")
	chat := c.RegisterClient("Chat")
	chat.SignIn("dan")
	c.Must("auth", "block", "client:corp#"+c.SignIns("dan")[0].Client)
	clustertest.Eventually(t, "a blocked client cannot sign in, and that is audited", func() bool {
		_, err := c.UserWith("eve", "").Approve(chat.AuthorizeURL())
		return err != nil && strings.Contains(c.Must("audit", "ls", "--user", logintest.CorpID("eve")), "refused")
	})
	for _, mistyped := range []string{"nope#ann", "group:corp#sales", "corp#*"} {
		c.Says(2, "auth sign-out "+mistyped, "mcpraft auth sign-ins")
	}
	idp.RevokeUser("bob")
	clustertest.Eventually(t, "the provider's rejection ends the sign-in", func() bool { return bob.Refresh() == "invalid_grant" })
	bob.Settles(t, "wiki", "401")

	var streams sync.WaitGroup
	for _, n := range c.Nodes {
		stream := ann.Listen(t, "http://"+n.MCP+"/mcp")
		streams.Go(func() {
			if _, err := io.Copy(io.Discard, stream); os.IsTimeout(err) {
				t.Errorf("the stream at %s outlives the sign-out", n.ID)
			}
		})
	}
	c.Says(0, "auth sign-out "+logintest.CorpID("ann")+" --connections", "ended 1 sign-in", "removed 1 connection")
	streams.Wait()
	ann.Settles(t, "wiki", "401")
	if got := ann.Refresh(); got != "invalid_grant" || idp.Counts().Revocations != 4 { // two were replaced after an unblock
		t.Errorf("after the sign-out: %s, %+v", got, idp.Counts())
	}

	ann = editor.SignIn("ann")
	page, err := ann.Open(c.URL+"/connections/-/connect", nil)
	if err == nil {
		_, err = ann.Submit(page) // the last form revokes the client
	}
	if err != nil || ann.Refresh() != "invalid_grant" {
		t.Errorf("after Ann has revoked the client: %v", err)
	}
	c.Says(0, "audit ls --limit 1000", "signins.authenticate", "signins.create", "signins.end", "signins.rejected", logintest.CorpID("ann"))
	var everything strings.Builder
	everything.WriteString(c.Must("audit", "ls", "--limit", "1000", "-o", "json"))
	for _, n := range c.Nodes {
		everything.WriteString(n.Output.String())
	}
	for _, secret := range []string{oauthtest.SecretPrefix, "mcpraft-access.", "mcpraft-refresh1."} {
		if strings.Contains(everything.String(), secret) {
			clustertest.Violation(t, "the logs or the audit log contain %s", secret)
		}
	}
	if found := fixture.Planted(t, c.DataDirs()...); len(found) > 0 {
		t.Errorf("these files have a token of the provider: %v", found)
	}
}

// TestSignInNeedsConsentInTheSameBrowser is the confused deputy attack and its relatives.
func TestSignInNeedsConsentInTheSameBrowser(t *testing.T) {
	t.Parallel()
	c, idp := logintest.StartSignInCluster(t, "auth.sign_in.cimd=true")
	client := c.RegisterClient(`<script>alert("x")</script>`)
	var back *url.URL
	victim, attacker := c.UserWith("ann", "").Stopping(&back), c.UserWith("eve", "")
	if _, err := victim.Approve(client.AuthorizeURL()); err != nil {
		t.Fatal(err)
	}
	rejected := func(what string, status int) func(logintest.Page, error) {
		return func(p logintest.Page, err error) {
			t.Helper()
			if err != nil || p.Status != status || back != nil || idp.Counts().Logins != 1 {
				t.Errorf("%s: %d, %v, %v, %s", what, p.Status, err, back, logintest.VisibleText(p.Text))
			}
		}
	}
	back = nil
	consent, err := victim.Open(client.AuthorizeURL(), nil)
	rejected("a second request needs consent again", http.StatusOK)(consent, err)
	if strings.Contains(consent.Text, "<script") || !strings.Contains(logintest.VisibleText(consent.Text), `<script>alert("x")</script> wants`) {
		t.Errorf("the client's name is not shown as text: %s", consent.Text)
	}
	res, err := victim.Browser.Get(client.AuthorizeURL())
	if err != nil || res.Body.Close() != nil || !strings.Contains(res.Header.Get("Content-Security-Policy"), "frame-ancestors 'none'") ||
		strings.Contains(res.Header.Get("Content-Security-Policy"), "form-action") || !strings.HasPrefix(res.Header.Get("Set-Cookie"), "__Host-") {
		t.Errorf("the headers of the consent page: %v, %v", res.Header, err)
	}

	foreign, err := attacker.Open(client.AuthorizeURL(), nil)
	if err != nil {
		t.Fatal(err)
	}
	rejected("the attacker's form", http.StatusForbidden)(victim.Submit(foreign, "issuer", "corp"))
	rejected("a form without its token", http.StatusForbidden)(victim.Open(client.AuthorizeURL(), url.Values{"issuer": {"corp"}}))
	crossSite := *victim
	crossSite.Browser = &http.Client{Jar: victim.Browser.Jar, Transport: goclient.WithHeaders{RoundTripper: c.Transport, Header: http.Header{"Sec-Fetch-Site": {"cross-site"}}}}
	rejected("a form from another site", http.StatusForbidden)(crossSite.Submit(consent, "issuer", "corp"))

	var atProvider string
	attacker.Browser.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
		atProvider = r.URL.String()
		return http.ErrUseLastResponse
	}
	if _, err := attacker.Submit(foreign, "issuer", "corp"); err != nil || !strings.HasPrefix(atProvider, idp.URL) {
		t.Fatal(atProvider, err)
	}
	rejected("the provider's link from the attacker's consent", http.StatusForbidden)(victim.Open(atProvider+"&"+oauthtest.UserParam+"=ann", nil))
	public, _ := url.Parse(c.URL)
	for _, cookie := range victim.Browser.Jar.Cookies(public) {
		swapped := c.UserWith("eve", "").Stopping(&back)
		if !strings.HasSuffix(cookie.Name, "consent") {
			continue
		}
		for _, name := range []string{"mcpraft-connections", "mcpraft-pending"} {
			swapped.Browser.Jar.SetCookies(public, []*http.Cookie{{Name: "__Host-" + name, Value: cookie.Value}})
		}
		rejected("the consent cookie in the place of the others", http.StatusBadRequest)(swapped.Open(c.URL+"/connections/-/continue", url.Values{}))
	}
	rejected("Continue without a pending sign-in", http.StatusBadRequest)(victim.Open(c.URL+"/connections/-/continue", url.Values{}))
	rejected("an unknown redirect URI", http.StatusBadRequest)(victim.Open(strings.Replace(client.AuthorizeURL(), "127.0.0.1%3A1", "evil.example", 1), nil))

	private := httptest.NewUnstartedServer(nil)
	private.Config.ConnState = func(net.Conn, http.ConnState) {
		t.Error("the gateway fetches a client's document from a private address")
	}
	private.StartTLS()
	defer private.Close()
	rejected("a private document", http.StatusServiceUnavailable)(victim.Open(c.URL+"/authorize?client_id="+url.QueryEscape(private.URL+"/client"), nil))

	for admin, want := range map[string]bool{"https://evil.example:7441": true, "": true, c.URL: true, "http://127.0.0.1:1": true, "http://" + c.Nodes[0].Admin: false} {
		cli := *client
		cli.ClientID = "mcpraft-cli"
		if p, err := victim.Open(cli.AuthorizeURL()+"&admin_api="+url.QueryEscape(admin), nil); err != nil || strings.Contains(p.Text, "not an admin address") != want || strings.Contains(p.Text, "Allow access?") == want {
			t.Errorf("the consent for a CLI that uses %q: %v, %s", admin, err, logintest.VisibleText(p.Text))
		}
	}

	if _, err := victim.Submit(consent); err != nil || back.Query().Get("error") != "access_denied" || back.Query().Get("state") != "state" || back.Query().Has("code") {
		t.Errorf("after Cancel: %v, %v", back, err)
	}
	if _, err := victim.Open(strings.Replace(client.AuthorizeURL(), "S256", "plain", 1), nil); err != nil || back.Query().Get("error") != "invalid_request" {
		t.Errorf("without S256: %v, %v", back, err)
	}
}

func TestSignInsSurviveEverythingButARestore(t *testing.T) {
	t.Parallel()
	c, _ := logintest.StartSignInCluster(t)
	c.AddOpen("wiki")
	ann := c.RegisterClient("Editor").SignIn("ann")
	copies := make([]logintest.SignedIn, 20)
	var all sync.WaitGroup
	for i := range copies {
		copies[i] = logintest.SignedIn{User: new(*ann.User), Client: ann.Client, RefreshToken: ann.RefreshToken}
		all.Go(func() { copies[i].Refresh() })
	}
	all.Wait()
	if slices.ContainsFunc(copies, func(s logintest.SignedIn) bool {
		return s.RefreshToken == ann.RefreshToken || s.RefreshToken != copies[0].RefreshToken
	}) {
		t.Fatalf("concurrent refreshes did not all get the same successor: %+v", copies)
	}
	ann = &copies[0]

	c.Must("keys", "rotate")
	for i := range c.Nodes {
		c.StopAndStart(i)
	}
	ann.Settles(t, "wiki", logintest.FromAnyone)
	c.Nodes[0].KillNow()
	c.Nodes[1].KillNow()
	if got := ann.Refresh(); got != "temporarily_unavailable" {
		t.Errorf("without a quorum: %s", got)
	}
	c.Start(0)
	c.Start(1)
	clustertest.Eventually(t, "the refresh succeeds", func() bool { return ann.Refresh() == "ok" })
	ann.Settles(t, "wiki", logintest.FromAnyone)

	snapshot := filepath.Join(c.Dir, "state.snapshot")
	c.Must("snapshot", "save", snapshot)
	c.LoseAll()
	c.Must("snapshot", "restore", snapshot, "--config", c.Nodes[0].ConfigFile(), "--yes")
	c.StartFromFirst()
	ann.Settles(t, "wiki", "401")
	if got := ann.Refresh(); got != "invalid_grant" || len(c.SignIns("ann")) > 0 {
		t.Errorf("after a restore: %s", got)
	}
	ann.Client.SignIn("ann").Settles(t, "wiki", logintest.FromAnyone)
}

func TestSignInOfTheCLI(t *testing.T) {
	t.Parallel()
	c, idp := logintest.StartSignInCluster(t, "auth.sign_in.token_lifetime=2s")
	c.AddOpen("wiki")
	fixture.AwaitListed(c.Cluster, 1)
	ann := c.Login("ann")
	ann.Says(2, "login --sso --no-browser --addr "+c.URL, "not an admin address", "use --addr http://"+c.Nodes[0].Admin)
	ann.Says(2, "login --sso --no-browser --addr http://"+c.Nodes[0].Admin+",http://127.0.0.1:1", "127.0.0.1:1: it is not an admin address")
	ann.Says(2, "auth whoami --context "+c.Nodes[1].Admin+" --addr 127.0.0.1:1", "not an admin address")
	ann.Says(0, "auth whoami --context "+c.Nodes[1].Admin+" --addr "+c.Nodes[2].Admin)
	ann.Says(4, "upstreams rm wiki", "permission denied")
	ann.Says(0, "tools call wiki__whoami", "anyone")
	c.Must("auth", "grant", "admin", logintest.CorpID("ann"))
	clustertest.Eventually(t, "the role applies", func() bool { return ann.Command(t.Context(), "upstreams disable wiki").Run() == nil })
	ann.Says(0, "upstreams enable wiki")
	fixture.AwaitListed(c.Cluster, 1)

	for _, state := range []string{"Claude Code, connected", "already connected"} {
		ann.Says(0, "connect claude-code --file mcp.json", state, "the client asks you to sign in")
	}
	if text, err := os.ReadFile(filepath.Join(ann.Home, "mcp.json")); err != nil || !strings.Contains(string(text), c.URL+"/mcp") || strings.Contains(string(text), "Bearer") {
		t.Errorf("%s, %v", text, err)
	}
	ann.Says(0, "connect claude-code --file mcp.json --undo", "disconnected")

	// A bridge and other commands share the context while its tokens are replaced many times.
	bridge := ann.Dial(t, "", goclient.LegacyEra, nil, &mcp.CommandTransport{Command: ann.Command(t.Context(), "stdio")})
	tokens := make(map[string]bool)
	clustertest.Eventually(t, "three renewals", func() bool {
		var commands sync.WaitGroup
		for _, line := range []string{"auth whoami", "auth whoami", "context add other --addr 127.0.0.1:1"} {
			commands.Go(func() { ann.Says(0, line) })
		}
		commands.Wait()
		if got, err := bridge.Call(t.Context(), "wiki__whoami", nil); got != "anyone" {
			t.Fatalf("through the bridge: %q, %v", got, err)
		}
		tokens[ann.Says(0, "token show")] = true
		return len(tokens) > 3
	})

	t.Run("token exchange", func(t *testing.T) {
		_, address := fakes.ServeAt(t, func(address string) *oauthtest.Server {
			return oauthtest.NewServer(address, "", func(token string) (user, scope string) {
				if user, scope = idp.Verify(token); scope != "hr-api read" {
					return "", ""
				}
				return user, scope
			}, oauthtest.Streamable(false))
		})
		ann.Says(0, "upstreams add hr "+address+" --login exchange --audience other --scope read", "upstreams login hr --catalog")
		ann.Says(6, "upstreams login hr --catalog", "rejected the token")
		ann.Says(0, "upstreams set hr --audience hr-api", "hr responded: 3 tools")
		bob := c.RegisterClient("Editor").SignIn("bob")
		clustertest.Eventually(t, "Bob's call", func() bool {
			return bob.Refresh() == "ok" && strings.Contains(bob.Call(t.Context(), "hr", "whoami"), `"text":"bob"`)
		})
		c.User("robot").Wants(t, "hr", "needs a token from the identity provider")
		c.Says(5, "upstreams test hr", "mcpraft login")
	})

	c.Says(0, "doctor"+c.ConfigFlags(0), c.URL+"/connections/-/callback", "/console/callback", "does not reject the client")
	idp.SetClient("web", "changed")
	c.Says(8, "doctor"+c.ConfigFlags(0), "rejects the client web")
	idp.SetClient("web", "secret")

	ann.Says(0, "logout")
	if list := c.SignIns("ann"); len(list) > 0 {
		t.Errorf("after the logout: %+v", list)
	}
	ann = c.Login("ann")
	c.Says(0, "auth sign-out "+logintest.CorpID("ann")+" --id "+c.SignIns("ann")[0].ID, "ended 1 sign-in")
	clustertest.Eventually(t, "the CLI asks for a login", func() bool {
		out, err := ann.Command(t.Context(), "auth whoami").CombinedOutput()
		return err != nil && strings.Contains(string(out), "run: mcpraft login")
	})
	bridge = c.LoginAs(ann).Dial(t, "", goclient.LegacyEra, nil, &mcp.CommandTransport{Command: ann.Command(t.Context(), "stdio")})
	c.Must("auth", "sign-out", logintest.CorpID("ann"))
	c.LoginAs(ann)
	if got, err := bridge.Call(t.Context(), "wiki__whoami", nil); got != "anyone" {
		t.Errorf("a running bridge after a new login: %q, %v", got, err)
	}
	piped := ann.Command(t.Context(), "login") // scripts still pipe an API token
	piped.Stdin = strings.NewReader(c.Token)
	if out, err := piped.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

// TestSignInIsOffByDefault checks that a cluster with only a console login issues no tokens.
func TestSignInIsOffByDefault(t *testing.T) {
	t.Parallel()
	idp, c := fakes.StartIDP(t, ""), clustertest.New(t, "e2e", 1)
	c.Settings = append(idp.Settings(), "auth.issuers.corp.login.client_id=gateway")
	c.StartAll()
	for path, want := range map[string]string{"/register": "404", "/token": "404", "/revoke": "404", "/authorize": "404", "/.well-known/oauth-authorization-server": idp.URL + "/token"} {
		res, err := http.Get("http://" + c.Nodes[0].MCP + path)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(res.Body) // a truncated body matches nothing
		if res.Body.Close(); !strings.Contains(fmt.Sprint(res.StatusCode, string(body)), want) {
			t.Errorf("%s: %s %s", path, res.Status, body)
		}
	}
	c.Says(2, "upstreams add hr https://hr.example/mcp --login exchange", "auth.sign_in")
	if _, talk, code := clustertest.RunCLI(t, c.Dir, "login", "--addr", c.Nodes[0].Admin, "--sso"); code == 0 || !strings.Contains(talk, "has no auth.sign_in") {
		t.Errorf("%d %s", code, talk)
	}
}
