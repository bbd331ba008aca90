package scripttest

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestConnectWritesThePathPrefix(t *testing.T) {
	admin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(adminapi.Status{PublicURL: "https://tools.example/gateway", Members: []adminapi.Member{{Node: "n1", MCPAddr: "node-1:7440"}}})
	}))
	defer admin.Close()
	for flag, want := range map[string]string{
		"--server=crm":                     "https://tools.example/gateway/servers/crm/mcp",
		"--url=https://other.example/mcp/": "https://other.example/mcp/mcp",
	} {
		a, stdout, stderr := clitest.NewApp()
		rootcmd.Execute(t.Context(), a, []string{"--addr", admin.URL, "--token", "t", "connect", "cursor", "--print", "--tools", "all", "--file", t.TempDir() + "/mcp.json", flag})
		if !strings.Contains(stdout.String(), `"`+want+`"`) {
			t.Errorf("%s: want %s in:\n%s%s", flag, want, stdout, stderr)
		}
	}
}
