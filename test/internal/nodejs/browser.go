package nodejs

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// InBrowser runs a script of test/e2e/browser/scripts against mcpraft dev with these flags, by default on three nodes, and
// returns its output.
func InBrowser(t *testing.T, script string, flags ...string) string {
	t.Helper()
	script = scriptPath(t, script)
	home := t.TempDir()
	path := filepath.Join(home, "ready.json")
	if !slices.Contains(flags, "--nodes") {
		flags = append(flags, "--nodes", "3")
	}
	dev := procs.Start(t, "dev", home, append([]string{"dev", "--ephemeral", "--ready-file", path}, flags...)...)
	clustertest.Eventually(t, "the ready file", func() bool {
		_, ok := procs.ReadReadyFile(t, path)
		return ok
	})
	return runScript(t, script, path, dev.Output.String)
}

// InBrowserAt is like InBrowser, for a running cluster.
func InBrowserAt(c *clustertest.Cluster, script string) string {
	c.T.Helper()
	var nodes []map[string]string
	for _, n := range c.Nodes {
		nodes = append(nodes, map[string]string{"id": n.ID, "admin": "http://" + n.Admin, "mcp": "http://" + n.MCP})
	}
	ready, _ := json.Marshal(map[string]any{"token": c.Token, "nodes": nodes})
	c.WriteFile("ready.json", string(ready))
	return runScript(c.T, scriptPath(c.T, script), filepath.Join(c.Dir, "ready.json"), c.Nodes[0].Output.String)
}

func scriptPath(t *testing.T, script string) string {
	t.Helper()
	folder := clustertest.RepoFile("test/e2e/browser/scripts")
	if _, err := os.Stat(filepath.Join(folder, "node_modules")); err != nil {
		prereq.Missing(t, "run `make console`, which needs npm and Chromium")
	}
	return filepath.Join(folder, script)
}

func runScript(t *testing.T, script, readyFile string, clusterLog func() string) string {
	t.Helper()
	said, err := exec.CommandContext(t.Context(), "node", script, readyFile, procs.Binary).CombinedOutput()
	if err != nil || !strings.HasSuffix(strings.TrimSpace(string(said)), "done") {
		t.Fatalf("%v\n%s\nthe cluster said:\n%s", err, said, clusterLog())
	}
	t.Logf("\n%s", said)
	return string(said)
}
