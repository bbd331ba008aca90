package e2e

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// TestAServerOverHTTPAndSSEIsReachedThroughAnyNode: a session at a server of that
// transport is a connection, which one node holds. The client's session goes on
// through all of them, questions of the server too, and after the holder was killed.
func TestAServerOverHTTPAndSSEIsReachedThroughAnyNode(t *testing.T) {
	t.Parallel()
	server := mcp.NewServer(&mcp.Implementation{Name: "old", Version: "1"}, nil)
	server.AddTool(&mcp.Tool{Name: "ask", InputSchema: json.RawMessage(`{"type":"object"}`)}, func(ctx context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		answer, err := r.Session.Elicit(ctx, &mcp.ElicitParams{Message: "Sure?", RequestedSchema: json.RawMessage(`{"type":"object","properties":{"ok":{"type":"boolean"}}}`)})
		if err != nil {
			return nil, err
		}
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: answer.Action}}}, nil
	})
	web := httptest.NewServer(mcp.NewSSEHandler(func(*http.Request) *mcp.Server { return server }, nil))
	t.Cleanup(func() {
		web.CloseClientConnections()
		web.Close()
	})

	c := StartCluster(t, 3)
	if out, talk, code := c.Run("upstreams", "add", "old", web.URL, "--transport", "sse"); code != 0 {
		t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
	}
	for i := range c.nodes {
		c.Ready(i)
	}
	g := startGoClient(t, "go", startBalancer(t, "", c.mcp()...).URL+"/servers/old/mcp", c.token, "2025-11-25")
	session := g.ID()
	ask := func() {
		t.Helper()
		for range 2 * len(c.nodes) {
			if text, err := g.tool(t.Context(), "ask", map[string]any{}); err != nil || text != "accept" {
				t.Errorf("a call that asks: %q, %v", text, err)
			}
		}
	}
	ask()
	holder := c.holder("old")
	c.nodes[holder].Kill()
	c.missed(holder)
	ask()
	if now := g.ID(); now != session {
		t.Errorf("the session was %s, and is %s", session, now)
	}
}
