package cluster

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/admin/console"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
)

// A browser keeps cookies and the key of the page, as the console's own page does.
type browser struct {
	t    *testing.T
	http *http.Client
	key  string
}

func newBrowser(t *testing.T) *browser {
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	return &browser{t: t, http: &http.Client{Jar: sharedJar{jar}, Timeout: 15 * time.Second}}
}

// A sharedJar sends the same cookies to every node, as a browser does to nodes behind one host name.
type sharedJar struct{ http.CookieJar }

func (j sharedJar) SetCookies(u *url.URL, cookies []*http.Cookie) {
	j.CookieJar.SetCookies(atOneHost(*u), cookies)
}
func (j sharedJar) Cookies(u *url.URL) []*http.Cookie { return j.CookieJar.Cookies(atOneHost(*u)) }

func atOneHost(u url.URL) *url.URL {
	u.Host = "127.0.0.1"
	return &u
}

// ask sends a request of the page to a node.
func (b *browser) ask(method string, n *clustertest.Node, path, body string, into any) int {
	b.t.Helper()
	r, err := http.NewRequestWithContext(b.t.Context(), method, "http://"+n.Admin+path, strings.NewReader(body))
	if err != nil {
		b.t.Fatal(err)
	}
	r.Header = http.Header{console.HeaderKey: {b.key}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}, "Origin": {"http://" + n.Admin}, "Sec-Fetch-Site": {"same-origin"}}
	resp, err := b.http.Do(r)
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		b.t.Fatal(err)
	}
	if into != nil && json.Unmarshal(text, into) != nil {
		b.t.Fatalf("%s %s: %d %s", method, path, resp.StatusCode, text)
	}
	return resp.StatusCode
}

func (b *browser) signIn(n *clustertest.Node, by string) int {
	b.t.Helper()
	var answer struct{ Key string }
	status := b.ask(http.MethodPost, n, "/console/signin", by, &answer)
	b.key = answer.Key
	return status
}

func (b *browser) me(n *clustertest.Node) (me adminapi.Me, status int) {
	b.t.Helper()
	status = b.ask(http.MethodGet, n, "/v1/me", "", &me)
	return me, status
}

// TestPeopleSignInToTheConsole: with an API token or at their identity provider, at any node, without a
// leader; and they are out as soon as the token is revoked.
func TestPeopleSignInToTheConsole(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		p, c := fakes.StartIDP(t, ""), clustertest.New(t, "e2e", 3)
		c.Settings = append(p.Settings(), "auth.issuers.corp.console.client_id=mcpraft-console")
		c.StartAll()
		c.Run("auth", "grant", "viewer", "group:corp#support")

		ann := newBrowser(t)
		resp, err := ann.http.Get("http://" + c.Nodes[0].Admin + "/console/login/corp") // to the issuer and back
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		fragment, _ := url.PathUnescape(resp.Request.URL.Fragment)
		code, ok := strings.CutPrefix(fragment, "code=")
		if !ok || ann.signIn(c.Nodes[0], `{"code":"`+code+`"}`) != http.StatusOK {
			t.Fatalf("she came back to %s", resp.Request.URL)
		}
		me, _ := ann.me(c.Nodes[1])
		if me.Name != "ann" || !slices.Contains(me.May, "cluster.status") || slices.Contains(me.May, "tokens.create") {
			t.Errorf("another node takes her for %+v", me)
		}
		if status := ann.ask(http.MethodPost, c.Nodes[1], "/console/mcp", `{"jsonrpc":"2.0","id":1,"method":"ping"}`, nil); status != http.StatusOK {
			t.Errorf("the page cannot speak MCP: %d", status)
		}

		out, _, _ := c.Run("token", "create", "bob", "--admin")
		bob, token := newBrowser(t), strings.TrimSpace(out)
		if status := bob.signIn(c.Nodes[1], `{"token":"`+token+`"}`); status != http.StatusOK {
			t.Fatalf("bob cannot sign in: %d", status)
		}
		c.Run("token", "revoke", "bob")
		clustertest.Eventually(t, "bob is signed out", func() bool {
			_, status := bob.me(c.Nodes[1])
			return status == http.StatusUnauthorized
		})

		c.Nodes[1].KillNow()
		c.Nodes[2].KillNow()
		admin := newBrowser(t)
		if status := admin.signIn(c.Nodes[0], `{"token":"`+c.Token+`"}`); status != http.StatusOK {
			t.Errorf("without a leader nobody can sign in: %d", status)
		}
		var now adminapi.ClusterStatus
		if status := admin.ask(http.MethodGet, c.Nodes[0], "/v1/cluster/status", "", &now); status != http.StatusOK || len(now.Members) != 3 || !now.Degraded {
			t.Errorf("without a leader the picture is %d %+v", status, now)
		}
	})
}
