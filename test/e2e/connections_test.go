package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// TestServersOverTCPAndWebSocketServeClientsOfBothEras has each transport with servers of each era, and clients of
// each at the node that holds the server and at another. Then a node is killed, and the clients of the others go on
// in their sessions.
func TestServersOverTCPAndWebSocketServeClientsOfBothEras(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 3)
	c.Env = []string{"SSL_CERT_FILE=" + filepath.Join(c.Dir, "ca.crt")}
	var servers []*fakes.Connected
	for _, scheme := range []string{"tcp", "tls", "ws"} {
		servers = append(servers, fakes.StartConnected(c, scheme, goclient.LegacyEra), fakes.StartConnected(c, scheme, goclient.ModernEra))
	}
	servers = append(servers, fakes.StartConnected(c, "wss", ""))
	c.StartAll()
	if _, talk, code := c.Run("upstreams", "add", "far", "tcp://far.example:7443", "--disabled"); code == 0 || !strings.Contains(talk, "--plain") {
		t.Errorf("tcp:// beyond loopback: %d\n%s", code, talk)
	}
	for _, s := range servers {
		if out, talk, code := c.Run("upstreams", "add", s.Alias, s.URL, "--wait", "1m"); code != 0 || !strings.Contains(talk, " responded: ") {
			t.Fatalf("adding %s: %d\n%s%s", s.Alias, code, out, talk)
		}
	}
	victim := c.Holder(servers[0].Alias)
	var staying []*fixture.Visitor
	for _, s := range servers {
		var all []*fixture.Visitor
		for i := range 2 {
			node := (c.Holder(s.Alias) + i) % len(c.Nodes)
			for _, revision := range []string{goclient.LegacyEra, goclient.ModernEra} {
				v := fixture.Visit(c, s, node, revision)
				t.Run(fmt.Sprintf("%s/%s/%d hops", s.Alias, revision, i), v.DoAll)
				all = append(all, v)
				if node != victim && c.Holder(s.Alias) == victim {
					staying = append(staying, v)
				}
			}
		}
		for _, v := range all { // those who came later have silenced nobody
			t.Run(fmt.Sprintf("%s/%s/among others", s.Alias, v.Revision), v.Hears)
		}
	}
	c.Nodes[victim].KillNow()
	for _, v := range staying {
		t.Run(fmt.Sprintf("%s/%s/after the kill", v.Server.Alias, v.Revision), func(t *testing.T) {
			clustertest.Eventually(t, "an answer", func() bool { // a call may be on its way to the node that died
				_, err := v.Call(t.Context(), "add", map[string]any{"a": 1, "b": 2})
				return err == nil
			})
			v.DoAll(t)
		})
	}
	if c.Holder(servers[0].Alias) == victim {
		t.Errorf("%s is still held by the node that was killed", servers[0].Alias)
	}
}

// TestServersThatAreConnectionsAreReachedAllThroughAnUpgrade has a program and a server of HTTP+SSE in a cluster of
// the first release. Every node reaches both after each step. With the last one, the connections of all nodes
// become one, and TCP is taken.
func TestServersThatAreConnectionsAreReachedAllThroughAnUpgrade(t *testing.T) {
	t.Parallel()
	old := buildRelease(t, firstRelease)
	c := clustertest.New(t, "e2e", 3)
	overTCP := fakes.StartConnected(c, "tcp", "")
	server := mcp.NewServer(&mcp.Implementation{Name: "old", Version: "1"}, nil)
	server.AddTool(&mcp.Tool{Name: "where", InputSchema: json.RawMessage(`{"type":"object"}`)}, func(_ context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: fmt.Sprintf("%p", r.Session)}}}, nil
	})
	web := httptest.NewServer(mcp.NewSSEHandler(func(*http.Request) *mcp.Server { return server }, nil))
	t.Cleanup(func() { web.CloseClientConnections(); web.Close() })
	for _, n := range c.Nodes {
		n.Program = old
	}
	startWithProgram(c, fakes.StartCounted(t).URL+"/mcp")
	if out, talk, code := c.Run("upstreams", "add", "old", web.URL, "--transport", "sse", "--session-mode", "shared"); code != 0 {
		t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
	}
	fixture.AwaitListed(c, 2)
	calls := func(step string) (sessions map[string]bool) {
		sessions = make(map[string]bool)
		for i, at := range c.MCPAddrs() {
			g := goclient.Connect(t, "go", "http://"+at+"/mcp", c.Token, goclient.LegacyEra)
			if _, err := g.Call(t.Context(), "kid__count", map[string]any{"key": step}); err != nil {
				t.Errorf("%s: the program through n%d: %v", step, i+1, err)
			}
			where, err := g.Call(t.Context(), "old__where", map[string]any{})
			if err != nil {
				t.Errorf("%s: the server of HTTP+SSE through n%d: %v", step, i+1, err)
			}
			sessions[where] = true
			_ = g.Close()
		}
		return sessions
	}
	for i, n := range c.Nodes {
		if sessions := calls("before " + n.ID); len(sessions) != len(c.Nodes) {
			t.Errorf("before %s: callers who share a session are in %d through three nodes", n.ID, len(sessions))
		}
		if i > 0 {
			_, _, err := c.Client(0).PutUpstream(t.Context(), &adminapi.PutUpstreamRequest{Alias: "new", UpstreamSpec: adminapi.UpstreamSpec{Transport: "tcp", URL: overTCP.URL}})
			if err == nil || !strings.Contains(err.Error(), "over TCP or WebSocket requires cluster version 2") {
				t.Errorf("TCP before %s: %v", n.ID, err)
			}
		}
		n.Stop()
		n.Program = ""
		c.Start(i)
		c.Ready(i)
	}
	for i := range c.Nodes {
		clustertest.Eventually(t, "the version is raised", func() bool { return c.Status(i).ClusterVersion > 1 })
	}
	if sessions := calls("after"); len(sessions) != 1 {
		t.Errorf("after the upgrade callers who share a session are in %d", len(sessions))
	}
	if out, talk, code := c.Run("upstreams", "add", "new", overTCP.URL, "--wait", "1m"); code != 0 || !strings.Contains(talk, " responded: ") {
		t.Errorf("TCP after the upgrade: %d\n%s%s", code, out, talk)
	}
	c.SameDigest(0, 1, 2)
}
