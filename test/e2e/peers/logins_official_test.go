package peers

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// TestLoginsAtTheOfficialExampleServer adds the TypeScript SDK's example server in its strictest
// OAuth mode, logs in, and calls it.
func TestLoginsAtTheOfficialExampleServer(t *testing.T) {
	t.Parallel()
	addrs := clustertest.FreeAddrs(t, 2)
	script := nodejs.PeerFile(t, "node_modules", "@modelcontextprotocol", "sdk", "dist", "esm", "examples", "server", "simpleStreamableHttp.js")
	procs.StartProgram(t, "example server", t.TempDir(), "/usr/bin/env", "MCP_PORT="+procs.PortOf(addrs[0]), "MCP_AUTH_PORT="+procs.PortOf(addrs[1]),
		nodejs.Binary(t), "--import", nodejs.PeerFile(t, "loopback.mjs"), "--import", nodejs.PeerFile(t, "keep-alive.mjs"), script, "--oauth", "--oauth-strict")
	c := logintest.NewLoginCluster(t).StartNodes()
	for _, addr := range addrs {
		procs.AwaitListener(t, addr)
	}
	c.AddWithLogin("example", "http://localhost:"+procs.PortOf(addrs[0])+"/mcp")
	fixture.AwaitListed(c.Cluster, 1)
	alice := c.User("alice")
	g := alice.Dial(t, "/mcp", goclient.LegacyEra, nil)
	if _, err := g.Call(t.Context(), "example__greet", map[string]any{"name": "Alice"}); err == nil || !strings.Contains(err.Error(), c.URL+"/connections/example") {
		t.Errorf("before the login: %v", err)
	}
	alice.Connect("example")
	for range c.Nodes {
		if got, err := g.Call(t.Context(), "example__greet", map[string]any{"name": "Alice"}); got != "Hello, Alice!" {
			t.Errorf("after the login: %q, %v", got, err)
		}
	}
}
