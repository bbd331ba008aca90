package peers

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// TestOfficialClientPollsAndStreamsEvents sends each request to the next node, so most streams of the stdio
// server cross two nodes.
func TestOfficialClientPollsAndStreamsEvents(t *testing.T) {
	t.Parallel()
	node, script, addr := nodejs.Binary(t), nodejs.PeerFile(t, "events-server.mjs"), clustertest.FreeAddrs(t, 1)[0]
	procs.StartProgram(t, "events-server", t.TempDir(), node, script, procs.PortOf(addr))
	c := clustertest.New(t, "e2e", 3)
	c.WriteCommands(fmt.Sprintf("local: {command: %s, args: [%s]}\n", node, script))
	c.StartAll()
	procs.AwaitListener(t, addr)
	c.AddCommand("local", "--protocol-version", "2026-07-28")
	c.Must("upstreams", "add", "remote", "http://"+addr+"/mcp")
	c.Must("guardrails", "put", "cards", "--on", "*", "--detect", "card", "--action", "redact")
	fixture.AwaitListed(c, 2)
	servers := fakes.StartBalancer(t, "", c.MCPAddrs()...).URL + "/servers/"
	output, code := nodejs.Run(t, t.TempDir(), nil, nodejs.PeerFile(t, "events.mjs"), c.Token, servers+"remote/mcp", servers+"local/mcp")
	if code != 0 || strings.TrimSpace(output) != "done" {
		t.Errorf("the client exited with %d:\n%s", code, output)
	}
}
