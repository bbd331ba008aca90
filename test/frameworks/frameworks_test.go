package frameworks

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

func TestMain(m *testing.M) { procs.Main(m) }

// The tool of the Go SDK's everything-server, and its result.
const (
	tool   = "test_simple_text"
	result = "This is a simple text response for testing."
)

var noTelemetry = []string{"OPENAI_AGENTS_DISABLE_TRACING=1", "MASTRA_TELEMETRY_DISABLED=1", "LANGSMITH_TRACING=false", "DO_NOT_TRACK=1"}

// TestClientsCallUpstreamsOfBothEras first has only a modern upstream, because a legacy upstream changes how
// clients connect to /mcp.
func TestClientsCallUpstreamsOfBothEras(t *testing.T) {
	for _, file := range []string{"node_modules", "bin/mcpgo"} {
		if _, err := os.Stat(ownFile(file)); err != nil {
			prereq.Missing(t, "the agent frameworks are not installed: run make frameworks, which needs npm")
		}
	}
	c := clustertest.Start(t, 3)
	front := fakes.StartBalancer(t, "", c.MCPAddrs()...).URL
	var aliases []string
	for _, alias := range []string{"modern", "legacy"} {
		addr := clustertest.FreeAddrs(t, 1)[0]
		procs.StartProgram(t, alias, t.TempDir(), nodejs.PeerFile(t, "bin", "everything-server"), "-http", addr, fmt.Sprint("-stateless=", alias == "modern"))
		procs.AwaitListener(t, addr)
		c.Must("upstreams", "add", alias, "http://"+addr+"/mcp")
		aliases = append(aliases, alias)
		fixture.AwaitListed(c, len(aliases))

		targets := []target{{front + "/servers/" + alias + "/mcp", tool}, {front + "/servers/" + alias + "/mcp/stateless", tool}}
		for _, each := range aliases {
			targets = append(targets, target{front + "/mcp", each + "__" + tool})
		}
		t.Run(alias+"/mcp-go", func(t *testing.T) { callWithMCPGo(t, c.Token, targets) })
		for _, framework := range []string{"vercel", "openai", "langchain", "mastra"} {
			t.Run(alias+"/"+framework, func(t *testing.T) { callWithFramework(t, framework, c.Token, targets) })
		}
	}
}

type target struct{ url, tool string }

func ownFile(name string) string { return clustertest.RepoFile("test", "frameworks", name) }

func callWithMCPGo(t *testing.T, token string, targets []target) {
	for _, to := range targets {
		output, err := exec.CommandContext(t.Context(), ownFile("bin/mcpgo"), to.url, token, to.tool).CombinedOutput()
		if err != nil || !strings.Contains(string(output), result) {
			t.Errorf("%s at %s: %v\n%s", to.tool, to.url, err, output)
		}
	}
}

func callWithFramework(t *testing.T, framework, token string, targets []target) {
	args := []string{ownFile("call.mjs"), framework, token}
	for _, to := range targets {
		args = append(args, to.url, to.tool)
	}
	output, code := nodejs.Run(t, t.TempDir(), noTelemetry, args...)
	if code != 0 || strings.Count(output, result) != len(targets) {
		t.Errorf("the client exited with %d; want one result for each of %v:\n%s", code, targets, output)
	}
}
