package peers

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// TestTheOfficialTypeScriptClientSpeaksWebSocketAndSSE has the only client in the field that knows both.
func TestTheOfficialTypeScriptClientSpeaksWebSocketAndSSE(t *testing.T) {
	t.Parallel()
	c, _ := fixture.StartWithTransports(t, 3)
	c.Must("upstreams", "add", "demo", fakes.StartCounted(t).URL+"/mcp")
	fixture.AwaitListed(c, 1)
	for _, url := range []string{"ws://" + c.Nodes[1].MCP + "/mcp", fakes.StartBalancer(t, "", c.MCPAddrs()...).URL + "/sse"} {
		output, code := nodejs.Run(t, t.TempDir(), nil, nodejs.PeerFile(t, "transports.mjs"), url, c.Token)
		if want := "call 5\nprogress 2\nquestion the user said yes\ncancelled\nlist changed\n"; code != 0 || output != want {
			t.Errorf("%s: exit %d\n%s", url, code, output)
		}
	}
}

// TestConformanceThroughTheBridge runs the cells of the legacy era through mcpraft stdio, over HTTP and over TCP.
// The suite speaks HTTP only: a node of another cluster starts a bridge for each of its sessions.
func TestConformanceThroughTheBridge(t *testing.T) {
	t.Parallel()
	c, tcp := fixture.StartWithTransports(t, 1)
	c.Must("upstreams", "add", "everything", startEverything(t, false))
	fixture.AwaitListed(c, 1)
	outer, ways := clustertest.New(t, "outer", 1), map[string][]string{"http": nil, "tcp": {"--via", "tcp://" + tcp[0]}}
	var commands strings.Builder
	for way, flags := range ways {
		args, _ := json.Marshal(fixture.StdioArgs(c, "everything", flags...))
		fmt.Fprintf(&commands, "%s: {command: %s, args: %s}\n", way, procs.Binary, args)
	}
	outer.WriteCommands(commands.String())
	outer.StartAll()
	front := fakes.StartBalancer(t, outer.Token, outer.MCPAddrs()...)
	for way := range ways {
		outer.AddCommand(way, "--isolation", "per_session", "--pool-size", "128")
		for _, cell := range stdioCells {
			cell.upstream = way
			if output, code := cell.run(t, front.URL); code != 0 {
				t.Errorf("%s over %s: the suite ends with %d\n%s", cell.name, way, code, summary(output))
			}
		}
		outer.Must("upstreams", "disable", way) // the suite leaves its sessions open
	}
}
