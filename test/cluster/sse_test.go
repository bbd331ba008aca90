package cluster

import (
	"context"
	"encoding/json"
	"net/http"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// TestAServerOverHTTPAndSSEIsReachedThroughAnyNode: a session at a server of that
// transport is a connection, which one node holds. The client's session goes on
// through all of them, questions of the server too, and after the holder was killed.
func TestAServerOverHTTPAndSSEIsReachedThroughAnyNode(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		server := mcp.NewServer(&mcp.Implementation{Name: "old", Version: "1"}, nil)
		server.AddTool(&mcp.Tool{Name: "ask", InputSchema: json.RawMessage(`{"type":"object"}`)}, func(ctx context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
			answer, err := r.Session.Elicit(ctx, &mcp.ElicitParams{Message: "Sure?", RequestedSchema: json.RawMessage(`{"type":"object","properties":{"ok":{"type":"boolean"}}}`)})
			if err != nil {
				return nil, err
			}
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: answer.Action}}}, nil
		})
		web := clustertest.NewServer(mcp.NewSSEHandler(func(*http.Request) *mcp.Server { return server }, nil))
		t.Cleanup(func() {
			web.CloseClientConnections()
			web.Close()
		})

		c := clustertest.Start(t, 3)
		if out, talk, code := c.Run("upstreams", "add", "old", web.URL, "--transport", "sse"); code != 0 {
			t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
		}
		for i := range c.Nodes {
			c.Ready(i)
		}
		g := goclient.Connect(t, "go", fakes.StartBalancer(t, "", c.MCPAddrs()...).URL+"/servers/old/mcp", c.Token, "2025-11-25")
		session := g.ID()
		ask := func() {
			t.Helper()
			for range 2 * len(c.Nodes) {
				if text, err := g.Call(t.Context(), "ask", map[string]any{}); err != nil || text != "accept" {
					t.Errorf("a call that asks: %q, %v", text, err)
				}
			}
		}
		ask()
		holder := c.Holder("old")
		c.Nodes[holder].Kill()
		ask()
		if now := g.ID(); now != session {
			t.Errorf("the session was %s, and is %s", session, now)
		}
	})
}
