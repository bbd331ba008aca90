package scripttest

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
)

func TestConnectWritesThePublicURL(t *testing.T) {
	t.Parallel()
	file, addr := clitest.WriteNode(t, false)
	stop := startServer(t, file, sets("auth.public_url=https://mcp.example.org")...)
	defer stop()
	a, stdout, stderr := clitest.NewApp()
	rootcmd.Execute(t.Context(), a, []string{"--addr", addr, "--token", clitest.Token, "connect", "cursor", "--print", "--file", t.TempDir() + "/mcp.json"})
	if !strings.Contains(stdout.String(), `"https://mcp.example.org/mcp"`) {
		t.Errorf("the public URL is missing in:\n%s%s", stdout, stderr)
	}
}
