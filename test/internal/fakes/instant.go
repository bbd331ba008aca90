package fakes

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// StartInstant starts an MCP server whose tools good, bad and said respond at once, and returns its
// URL.
func StartInstant(t *testing.T) string {
	server := clustertest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		m, err := mcp.Parse(body, mcp.Inbound)
		if err != nil || m.Kind() != mcp.KindRequest {
			w.WriteHeader(http.StatusAccepted)
			return
		}
		answer := `{}`
		switch {
		case m.Method() == mcp.Initialize:
			answer = `{"protocolVersion":"2025-11-25","capabilities":{"tools":{}},"serverInfo":{"name":"counts","version":"1"}}`
		case m.Method() == mcp.ToolsList:
			answer = `{"tools":[{"name":"good","inputSchema":{"type":"object"}},{"name":"bad","inputSchema":{"type":"object"}},{"name":"said","inputSchema":{"type":"object"}}]}`
		case strings.Contains(string(body), `"name":"bad"`):
			answer = `{"content":[],"isError":true}`
		case m.Method() == mcp.ToolsCall && strings.Contains(string(body), `"name":"none"`):
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write(mcp.Failed(m.ID(), mcp.InvalidParams("there is no such tool")).Bytes())
			return
		case m.Method() == mcp.ToolsCall:
			answer = `{"content":[]}`
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(mcp.Answer(m.ID(), []byte(answer)).Bytes())
	}))
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server.URL
}
