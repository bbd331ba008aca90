package logintest

import (
	"net/http"
	"net/http/cookiejar"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// A LoginCluster is three nodes with every transport, whose public URL is a round-robin balancer.
type LoginCluster struct {
	*clustertest.Cluster
	URL       string
	Transport http.RoundTripper // trusts url
}

// StartNodes starts all nodes with their TCP listeners, and waits until they are ready.
func (c *LoginCluster) StartNodes() *LoginCluster {
	c.T.Helper()
	common := c.Settings
	for i, addr := range c.TCPAddrs() {
		c.Settings = append(slices.Clip(common), "listen.tcp.addr="+addr)
		c.Start(i)
	}
	c.Settings = common
	for i := range c.Nodes {
		c.Ready(i)
	}
	return c
}

// User returns a user with a new API token.
func (c *LoginCluster) User(name string) *User {
	c.T.Helper()
	made, _, err := c.Client().CreateToken(c.T.Context(), &adminapi.CreateTokenRequest{Name: name})
	if err != nil {
		c.T.Fatal(err)
	}
	return c.UserWith(name, made.Token)
}

// UserWith returns a user with the given token.
func (c *LoginCluster) UserWith(name, token string) *User {
	jar, _ := cookiejar.New(nil) // never fails
	return &User{C: c, Name: name, Token: token, Browser: &http.Client{Jar: jar, Transport: c.Transport, CheckRedirect: func(r *http.Request, via []*http.Request) error {
		if strings.HasSuffix(r.URL.Path, "/authorize") {
			r.URL.RawQuery += "&" + oauthtest.UserParam + "=" + name
		}
		if len(via) > 20 {
			return http.ErrUseLastResponse
		}
		return nil
	}}}
}

// AddWithLogin adds an upstream with personal logins, and lists it with the administrator's account.
func (c *LoginCluster) AddWithLogin(alias, address string, flags ...string) {
	c.T.Helper()
	c.Must(append([]string{"upstreams", "add", alias, address, "--login", "personal", "--wait", "0"}, flags...)...)
	if out := c.UserWith("admin", c.Token).LoginOverSSH(alias, "--catalog"); !strings.Contains(out, alias+" responded: ") {
		c.T.Fatalf("the login does not end with the tools:\n%s", out)
	}
}

// NewLoginCluster prepares a LoginCluster and starts no node.
func NewLoginCluster(t *testing.T, settings ...string) *LoginCluster {
	t.Helper()
	c := &LoginCluster{Cluster: clustertest.New(t, "e2e", 3), Transport: goclient.Direct}
	c.URL = fakes.StartBalancer(t, "", c.MCPAddrs()...).URL
	c.Settings = append([]string{"auth.public_url=" + c.URL, "mcp.sse=true"}, settings...)
	return c
}
