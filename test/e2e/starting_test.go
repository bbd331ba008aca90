package e2e

import (
	"net/http"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// TestANodeThatStartsShowsAllOrNothing: who comes to a node that has just started sees
// all tools, or is sent elsewhere. A client that was shown no tools would have none until
// the next change.
func TestANodeThatStartsShowsAllOrNothing(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, 3)
	if out, talk, code := c.Run("upstreams", "add", "demo", fakes.StartCounted(t).URL+"/mcp"); code != 0 {
		t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
	}
	fixture.AwaitListed(c, 1)
	client := c.Client(0)
	for range 4 {
		c.Restart(0)
		answers := 0
		clustertest.Eventually(t, "the node is ready, and was asked before", func() bool {
			answer, err := goclient.Post(c, "http://"+c.Nodes[0].MCP+"/mcp", map[string]string{"Mcp-Protocol-Version": "2026-07-28", "Mcp-Method": "tools/list"},
				`{"jsonrpc":"2.0","id":1,"method":"tools/list","params":{"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}}}`)
			if err != nil {
				return false // it takes no connection yet
			}
			text := goclient.ReadBody(t, answer)
			if answers++; answer.StatusCode == http.StatusOK && !strings.Contains(text, `"demo__add"`) {
				t.Errorf("answer %d of a node that has just started: %s", answers, text)
			}
			health, err := client.Health(t.Context(), adminapi.Readyz)
			return err == nil && health.Status == "ok"
		})
	}
}
