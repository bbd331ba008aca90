package logintest

import (
	"cmp"
	"context"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// A User has an API token that is only for MCP, and a browser.
type User struct {
	C           *LoginCluster
	Name, Token string
	Browser     *http.Client
}

// Open loads a page, or posts form to it if form is not nil.
func (u *User) Open(address string, form url.Values) (Page, error) {
	get := u.Browser.Get
	if form != nil {
		get = func(address string) (*http.Response, error) { return u.Browser.PostForm(address, form) }
	}
	res, err := get(address)
	if err != nil {
		return Page{}, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	return Page{res.Request.URL, res.StatusCode, string(text)}, err
}

// Submit posts the last form of a page, with its hidden fields and the given pairs.
func (u *User) Submit(p Page, pairs ...string) (Page, error) {
	forms := formAction.FindAllStringSubmatchIndex(p.Text, -1)
	if len(forms) == 0 {
		return p, fmt.Errorf("%s has no form: %d %s", p.URL, p.Status, VisibleText(p.Text))
	}
	last, form := forms[len(forms)-1], url.Values{}
	for _, field := range HiddenField.FindAllStringSubmatch(p.Text[last[0]:], -1) {
		form.Set(field[1], html.UnescapeString(field[2]))
	}
	for pair := range slices.Chunk(pairs, 2) {
		form.Set(pair[0], pair[1])
	}
	to, err := p.URL.Parse(html.UnescapeString(formAction.FindStringSubmatch(p.Text[last[0]:])[1]))
	if err != nil {
		return p, err
	}
	return u.Open(to.String(), form)
}

// SignIn opens a page of the gateway, and signs in with the API token if the page asks for one.
func (u *User) SignIn(link string) (Page, error) {
	p, err := u.Open(link, nil)
	if err == nil && strings.Contains(p.Text, `name="token"`) {
		return u.Submit(p, "token", u.Token)
	}
	return p, err
}

// ConnectAt connects the user's account at a link, and fills in the provider's forms, if it has any.
func (u *User) ConnectAt(link string, pairs ...string) error {
	p, err := u.SignIn(link)
	if err == nil {
		p, err = u.Submit(p, append([]string{"action", "connect"}, pairs...)...)
	}
	for i := 0; err == nil && i < 3 && !strings.HasPrefix(p.URL.String(), u.C.URL); i++ {
		p, err = u.Submit(p, "login", u.Name, "password", "any")
	}
	if err == nil && !strings.Contains(p.Text, " is connected</b>") {
		err = fmt.Errorf("%s is not connected at %s: %d %s", u.Name, p.URL, p.Status, VisibleText(p.Text))
	}
	return err
}

// Connect connects the user's accounts at the given upstreams.
func (u *User) Connect(aliases ...string) {
	u.C.T.Helper()
	for _, alias := range aliases {
		if err := u.ConnectAt(u.C.URL + "/connections/" + alias); err != nil {
			u.C.T.Fatal(err)
		}
	}
}

// CLI returns a Cluster whose commands run with the user's token.
func (u *User) CLI() *clustertest.Cluster {
	as := *u.C.Cluster
	as.Token = u.Token
	return &as
}

// BrowseUntil follows an authorization request, and returns the first URL with the given path
// without loading it.
func (u *User) BrowseUntil(address, path string) (end string) {
	u.C.T.Helper()
	stopping := *u
	stopping.Browser = &http.Client{Jar: u.Browser.Jar, Transport: u.C.Transport, CheckRedirect: func(r *http.Request, _ []*http.Request) error {
		if r.URL.Path != path {
			return nil
		}
		end = r.URL.String()
		return http.ErrUseLastResponse
	}}
	p, err := stopping.Open(address+"&"+oauthtest.UserParam+"="+u.Name, nil)
	for i := 0; err == nil && end == "" && i < 3; i++ {
		p, err = stopping.Submit(p, "login", u.Name, "password", "any")
	}
	if end == "" {
		u.C.T.Errorf("the browser did not reach %s: %v", path, err)
	}
	return end
}

// Dial opens a session of the official Go client over transport, or else over streamable HTTP at an
// endpoint of the balancer.
func (u *User) Dial(t *testing.T, endpoint, era string, options *mcp.ClientOptions, transport ...mcp.Transport) *goclient.Session {
	t.Helper()
	transport = append(transport, &mcp.StreamableClientTransport{Endpoint: u.C.URL + endpoint, HTTPClient: goclient.BearerClient(u.Token), MaxRetries: 20})
	if streamable, ok := transport[0].(*mcp.StreamableClientTransport); ok {
		streamable.HTTPClient = goclient.WithoutFinalDelete(t, streamable.HTTPClient)
	}
	session, err := mcp.NewClient(&mcp.Implementation{Name: u.Name, Version: "1"}, options).Connect(t.Context(), transport[0], &mcp.ClientSessionOptions{ProtocolVersion: era})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = session.Close() })
	return &goclient.Session{ClientSession: session}
}

// Call calls a tool with a stateless request to the next node, and returns the response as text.
func (u *User) Call(ctx context.Context, alias, tool string) string {
	body := `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"` + tool + `","arguments":{},"_meta":{` +
		`"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}}}`
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, u.C.URL+"/servers/"+alias+"/mcp", strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	r.Header = http.Header{
		"Content-Type": {"application/json"}, "Accept": {"application/json"},
		"Mcp-Protocol-Version": {goclient.ModernEra}, "Mcp-Method": {"tools/call"}, "Mcp-Name": {tool},
	}
	r.Header.Set("Authorization", "Bearer "+u.Token)
	res, err := u.C.Transport.RoundTrip(r)
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body) // a truncated response matches nothing
	return fmt.Sprint(res.StatusCode, " ", string(text))
}

// Wants fails the test unless a call of whoami has the status 200 and contains want. An empty want
// stands for the user's own name.
func (u *User) Wants(t *testing.T, alias, want string) {
	t.Helper()
	want = cmp.Or(want, `"text":"`+u.Name+`"`)
	if got := u.Call(t.Context(), alias, "whoami"); !strings.HasPrefix(got, "200 ") || !strings.Contains(got, want) {
		t.Errorf("%s at %s: %s, want %s", u.Name, alias, got, want)
	}
}

// Settles waits until a call of whoami contains want at every node.
func (u *User) Settles(t *testing.T, alias, want string) {
	t.Helper()
	inARow := 0
	clustertest.Eventually(t, u.Name+" gets "+want+" from "+alias, func() bool {
		if inARow++; !strings.Contains(u.Call(t.Context(), alias, "whoami"), want) {
			inARow = 0
		}
		return inARow == 2*len(u.C.Nodes)
	})
}

// Subscribe opens a session that counts the user's own updates, and fails the test for any other.
func (u *User) Subscribe(t *testing.T, alias, era string) (*goclient.Session, *atomic.Int64) {
	t.Helper()
	heard := new(atomic.Int64)
	g := u.Dial(t, "/servers/"+alias+"/mcp", era, &mcp.ClientOptions{ResourceUpdatedHandler: func(_ context.Context, r *mcp.ResourceUpdatedNotificationRequest) {
		switch from := r.Params.Meta["user"]; from {
		case u.Name:
			heard.Add(1)
		case nil: // the gateway reports a gap
		default:
			t.Errorf("%s got a notification for %s", u.Name, from)
		}
	}})
	if err := g.Subscribe(t.Context(), &mcp.SubscribeParams{URI: oauthtest.ProfileURI}); err != nil {
		t.Fatal(err)
	}
	return g, heard
}

// Stopping returns u with a browser that does not load a client's redirect URI, but stores it in back.
func (u *User) Stopping(back **url.URL) *User {
	browser, with := *u.Browser, *u
	browser.CheckRedirect = func(r *http.Request, via []*http.Request) error {
		if isReturn(r.URL) {
			*back = r.URL
			return http.ErrUseLastResponse
		}
		return u.Browser.CheckRedirect(r, via)
	}
	with.Browser = &browser
	return &with
}

// Approve goes from an authorization request to the client's redirect URI. It connects the given
// upstreams if they are offered.
func (u *User) Approve(address string, connect ...string) (back *url.URL, err error) {
	u = u.Stopping(&back)
	p, err := u.Open(address, nil)
	for step := 0; err == nil && back == nil && step < 10; step++ {
		switch {
		case strings.Contains(p.Text, "Allow access?"):
			p, err = u.Submit(p, "issuer", "corp")
		case strings.Contains(p.Text, "Continue to") && len(connect) > 0:
			p, err = u.Open(u.C.URL+"/connections/"+connect[0], url.Values{"action": {"connect"}, "csrf": {HiddenField.FindStringSubmatch(p.Text)[2]}})
			connect = connect[1:]
		case strings.Contains(p.Text, `role="alert"`):
			err = fmt.Errorf("%d %s", p.Status, VisibleText(p.Text))
		default: // the provider's forms, or Continue
			p, err = u.Submit(p, "login", u.Name, "username", u.Name, "password", "verysecure")
		}
	}
	if err == nil && (back == nil || len(connect) > 0) {
		err = fmt.Errorf("the sign-in ended at %s without offering %v: %s", p.URL, connect, VisibleText(p.Text))
	}
	return back, err
}

// Listen opens a session and returns its stream, which fails with a timeout if it stays open.
func (u *User) Listen(t *testing.T, endpoint string) io.Reader {
	t.Helper()
	session := u.Dial(t, "", goclient.LegacyEra, nil, &mcp.StreamableClientTransport{Endpoint: endpoint, HTTPClient: goclient.BearerClient(u.Token), DisableStandaloneSSE: true})
	r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, endpoint, nil)
	r.Header = http.Header{"Accept": {"text/event-stream"}, "Mcp-Session-Id": {session.ID()}, "Mcp-Protocol-Version": {goclient.LegacyEra}}
	res, err := (&http.Client{Transport: goclient.Bearer(u.Token), Timeout: clustertest.Timeout}).Do(r)
	if err != nil || res.StatusCode != http.StatusOK {
		t.Fatal(res, err)
	}
	t.Cleanup(func() { res.Body.Close() })
	return res.Body
}

// A Page is the page at which a browser ends.
type Page struct {
	URL    *url.URL
	Status int
	Text   string
}

var (
	formAction  = regexp.MustCompile(`<form(?:[^>]* action="([^"]+)")?`)
	HiddenField = regexp.MustCompile(`<input type="hidden" name="(\w+)" value="([^"]*)"`)
)

var markup = regexp.MustCompile(`(?s)<style>.*</style>|<[^>]*>`)

// VisibleText returns the text of an HTML page.
func VisibleText(page string) string {
	return strings.Join(strings.Fields(html.UnescapeString(markup.ReplaceAllString(page, " "))), " ")
}

// LoginOverSSH runs mcpraft upstreams login, and pastes the address at which the browser ends. The
// browser cannot reach the command's port, as if it ran on another machine.
func (u *User) LoginOverSSH(args ...string) string {
	t := u.C.T
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), clustertest.Timeout)
	defer cancel()
	output := new(clustertest.Output)
	login := clustertest.Command{
		Home: u.C.Dir, Args: append([]string{"upstreams", "login", "--addr", u.C.Nodes[1].Admin, "--token", u.Token}, args...),
		Env: []string{"SSH_CONNECTION=1"}, Stdout: output, Stderr: output,
	}
	login.Stdin = lazyReader{sync.OnceValue(func() io.Reader {
		for goclient.Pause(ctx, 10*time.Millisecond) {
			if m := printedAddress.FindStringSubmatch(output.String()); m != nil {
				return strings.NewReader("not an address\n" + u.BrowseUntil(m[1], "/callback") + "\n")
			}
		}
		return strings.NewReader("")
	})}
	if code := login.Run(ctx, t); code != 0 {
		t.Fatalf("mcpraft upstreams login %v: exit %d\n%s", args, code, output)
	}
	u.C.AwaitApplied()
	return output.String()
}

var printedAddress = regexp.MustCompile(`(?m)^\s*(http\S+)\n`)

// A lazyReader determines its content at the first read.
type lazyReader struct{ content func() io.Reader }

func (r lazyReader) Read(p []byte) (int, error) { return r.content().Read(p) }
