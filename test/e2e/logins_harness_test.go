package e2e

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"context"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/internal/oauthtest"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A loginCluster is three nodes with every transport, whose public URL is a round-robin balancer.
type loginCluster struct {
	*Cluster
	url       string
	tcp       []string
	transport http.RoundTripper // trusts url
}

func newLoginCluster(t *testing.T, settings ...string) *loginCluster {
	t.Helper()
	c := &loginCluster{Cluster: NewCluster(t, "e2e", 3), tcp: freePorts(t, 3), transport: direct}
	c.url = startBalancer(t, "", c.mcp()...).URL
	c.settings = append([]string{"auth.public_url=" + c.url, "mcp.sse=true"}, settings...)
	return c
}

func (c *loginCluster) start() *loginCluster {
	c.t.Helper()
	common := c.settings
	for i, addr := range c.tcp {
		c.settings = append(slices.Clip(common), "listen.tcp.addr="+addr)
		c.Start(i)
	}
	c.settings = common
	for i := range c.nodes {
		c.Ready(i)
	}
	return c
}

// serveAt serves the handler that build returns for the server's own URL.
func serveAt[H http.Handler](t *testing.T, build func(address string) H) (H, string) {
	web := httptest.NewUnstartedServer(nil)
	h := build("http://" + web.Listener.Addr().String())
	web.Config.Handler, web.Config.ErrorLog = h, silently
	web.Start()
	t.Cleanup(func() {
		web.CloseClientConnections()
		web.Close()
	})
	return h, web.URL
}

// A provider is an OAuth provider on loopback.
type provider struct {
	*oauthtest.Provider
	url string
}

func startProvider(t *testing.T, lifetime time.Duration) provider {
	p, address := serveAt(t, func(address string) *oauthtest.Provider { return oauthtest.NewProvider(address, lifetime) })
	return provider{p, address}
}

// protect starts an MCP server that accepts the tokens of p, and returns its URL.
func (p provider) protect(t *testing.T, transport func(*mcp.Server) http.Handler) (*oauthtest.Server, string) {
	s, address := serveAt(t, func(address string) *oauthtest.Server {
		return oauthtest.NewServer(address, p.url, p.Verify, transport)
	})
	return s, address + "/mcp"
}

// A user has an API token that is only for MCP, and a browser.
type user struct {
	c           *loginCluster
	name, token string
	browser     *http.Client
}

func (c *loginCluster) user(name string) *user {
	c.t.Helper()
	made, _, err := c.Client().CreateToken(c.t.Context(), &adminapi.CreateTokenRequest{TokenSpec: adminapi.TokenSpec{Name: name}})
	if err != nil {
		c.t.Fatal(err)
	}
	return c.userWith(name, made.Token)
}

func (c *loginCluster) userWith(name, token string) *user {
	jar, _ := cookiejar.New(nil) // never fails
	return &user{c: c, name: name, token: token, browser: &http.Client{Jar: jar, Transport: c.transport, CheckRedirect: func(r *http.Request, via []*http.Request) error {
		if strings.HasSuffix(r.URL.Path, "/authorize") {
			r.URL.RawQuery += "&" + oauthtest.UserParam + "=" + name
		}
		if len(via) > 20 {
			return http.ErrUseLastResponse
		}
		return nil
	}}}
}

// A webPage is the page at which a browser ends.
type webPage struct {
	url    *url.URL
	status int
	text   string
}

// open loads a page, or posts form to it if form is not nil.
func (u *user) open(address string, form url.Values) (webPage, error) {
	get := u.browser.Get
	if form != nil {
		get = func(address string) (*http.Response, error) { return u.browser.PostForm(address, form) }
	}
	res, err := get(address)
	if err != nil {
		return webPage{}, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	return webPage{res.Request.URL, res.StatusCode, string(text)}, err
}

var (
	formAction  = regexp.MustCompile(`<form(?:[^>]* action="([^"]+)")?`)
	hiddenField = regexp.MustCompile(`<input type="hidden" name="(\w+)" value="([^"]*)"`)
)

// submit posts the last form of a page, with its hidden fields and the given pairs.
func (u *user) submit(p webPage, pairs ...string) (webPage, error) {
	forms := formAction.FindAllStringSubmatchIndex(p.text, -1)
	if len(forms) == 0 {
		return p, fmt.Errorf("%s has no form: %d %s", p.url, p.status, visibleText(p.text))
	}
	last, form := forms[len(forms)-1], url.Values{}
	for _, field := range hiddenField.FindAllStringSubmatch(p.text[last[0]:], -1) {
		form.Set(field[1], html.UnescapeString(field[2]))
	}
	for pair := range slices.Chunk(pairs, 2) {
		form.Set(pair[0], pair[1])
	}
	to, err := p.url.Parse(html.UnescapeString(formAction.FindStringSubmatch(p.text[last[0]:])[1]))
	if err != nil {
		return p, err
	}
	return u.open(to.String(), form)
}

var markup = regexp.MustCompile(`(?s)<style>.*</style>|<[^>]*>`)

func visibleText(page string) string {
	return strings.Join(strings.Fields(html.UnescapeString(markup.ReplaceAllString(page, " "))), " ")
}

// signIn opens a page of the gateway, and signs in with the API token if the page asks for one.
func (u *user) signIn(link string) (webPage, error) {
	p, err := u.open(link, nil)
	if err == nil && strings.Contains(p.text, `name="token"`) {
		return u.submit(p, "token", u.token)
	}
	return p, err
}

// connectAt connects the user's account at a link, and fills in the provider's forms, if it has any.
func (u *user) connectAt(link string, pairs ...string) error {
	p, err := u.signIn(link)
	if err == nil {
		p, err = u.submit(p, append([]string{"action", "connect"}, pairs...)...)
	}
	for i := 0; err == nil && i < 3 && !strings.HasPrefix(p.url.String(), u.c.url); i++ {
		p, err = u.submit(p, "login", u.name, "password", "any")
	}
	if err == nil && !strings.Contains(p.text, " is connected</b>") {
		err = fmt.Errorf("%s is not connected at %s: %d %s", u.name, p.url, p.status, visibleText(p.text))
	}
	return err
}

func (u *user) connect(aliases ...string) {
	u.c.t.Helper()
	for _, alias := range aliases {
		if err := u.connectAt(u.c.url + "/connections/" + alias); err != nil {
			u.c.t.Fatal(err)
		}
	}
}

// cli returns a Cluster whose commands run with the user's token.
func (u *user) cli() *Cluster {
	as := *u.c.Cluster
	as.token = u.token
	return &as
}

// loginOverSSH runs mcpraft upstreams login, and pastes the address at which the browser ends. The
// browser cannot reach the command's port, as if it ran on another machine.
func (u *user) loginOverSSH(args ...string) string {
	t := u.c.t
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, append([]string{"upstreams", "login", "--addr", u.c.nodes[1].admin, "--token", u.token}, args...)...)
	cmd.Env = append(environment(u.c.dir), "SSH_CONNECTION=1")
	stdin, _ := cmd.StdinPipe() // fails only after Start
	stdout, _ := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var output strings.Builder
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		output.WriteString(lines.Text() + "\n")
		if address := strings.TrimSpace(lines.Text()); strings.HasPrefix(address, "http") {
			fmt.Fprintf(stdin, "not an address\n%s\n", u.browseUntil(address, "/callback"))
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("mcpraft upstreams login %v: %v\n%s", args, err, &output)
	}
	return output.String()
}

// browseUntil follows an authorization request, and returns the first URL with the given path
// without loading it.
func (u *user) browseUntil(address, path string) (end string) {
	u.c.t.Helper()
	stopping := *u
	stopping.browser = &http.Client{Jar: u.browser.Jar, Transport: u.c.transport, CheckRedirect: func(r *http.Request, _ []*http.Request) error {
		if r.URL.Path != path {
			return nil
		}
		end = r.URL.String()
		return http.ErrUseLastResponse
	}}
	p, err := stopping.open(address+"&"+oauthtest.UserParam+"="+u.name, nil)
	for i := 0; err == nil && end == "" && i < 3; i++ {
		p, err = stopping.submit(p, "login", u.name, "password", "any")
	}
	if end == "" {
		u.c.t.Errorf("the browser did not reach %s: %v", path, err)
	}
	return end
}

// dial opens a session of the official Go client over transport, or else over streamable HTTP at an
// endpoint of the balancer.
func (u *user) dial(t *testing.T, endpoint, era string, options *mcp.ClientOptions, transport ...mcp.Transport) *goClient {
	t.Helper()
	transport = append(transport, &mcp.StreamableClientTransport{Endpoint: u.c.url + endpoint, HTTPClient: bearerClient(u.token), MaxRetries: 20})
	session, err := mcp.NewClient(&mcp.Implementation{Name: u.name, Version: "1"}, options).Connect(t.Context(), transport[0], &mcp.ClientSessionOptions{ProtocolVersion: era})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = session.Close() })
	return &goClient{ClientSession: session}
}

// call calls a tool with a stateless request to the next node, and returns the response as text.
func (u *user) call(ctx context.Context, alias, tool string) string {
	body := `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"` + tool + `","arguments":{},"_meta":{` +
		`"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}}}`
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, u.c.url+"/servers/"+alias+"/mcp", strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	r.Header = http.Header{
		"Content-Type": {"application/json"}, "Accept": {"application/json"},
		"Mcp-Protocol-Version": {modernEra}, "Mcp-Method": {"tools/call"}, "Mcp-Name": {tool},
	}
	r.Header.Set("Authorization", "Bearer "+u.token)
	res, err := u.c.transport.RoundTrip(r)
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body) // a truncated response matches nothing
	return fmt.Sprint(res.StatusCode, " ", string(text))
}

// wants fails the test unless a call of whoami has the status 200 and contains want. An empty want
// stands for the user's own name.
func (u *user) wants(t *testing.T, alias, want string) {
	t.Helper()
	want = cmp.Or(want, `"text":"`+u.name+`"`)
	if got := u.call(t.Context(), alias, "whoami"); !strings.HasPrefix(got, "200 ") || !strings.Contains(got, want) {
		t.Errorf("%s at %s: %s, want %s", u.name, alias, got, want)
	}
}

// settles waits until a call of whoami contains want at every node.
func (u *user) settles(t *testing.T, alias, want string) {
	t.Helper()
	inARow := 0
	eventually(t, u.name+" gets "+want+" from "+alias, func() bool {
		if inARow++; !strings.Contains(u.call(t.Context(), alias, "whoami"), want) {
			inARow = 0
		}
		return inARow == 2*len(u.c.nodes)
	})
}

// addWithLogin adds an upstream with personal logins, and lists it with the administrator's account.
func (c *loginCluster) addWithLogin(alias, address string, flags ...string) {
	c.t.Helper()
	c.must(append([]string{"upstreams", "add", alias, address, "--login", "personal", "--wait", "0"}, flags...)...)
	if out := c.userWith("admin", c.token).loginOverSSH(alias, "--catalog"); !strings.Contains(out, alias+" responded: ") {
		c.t.Fatalf("the login does not end with the tools:\n%s", out)
	}
}

// A bodyRecorder stores the bodies of all requests, uncompressed.
type bodyRecorder struct{ output }

func (b *bodyRecorder) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	var body io.Reader = r.Body
	if r.Header.Get("Content-Encoding") == "gzip" {
		var err error
		if body, err = gzip.NewReader(r.Body); err != nil {
			return
		}
	}
	_, _ = io.Copy(&b.output, body)
}
