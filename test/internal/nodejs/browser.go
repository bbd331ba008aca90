package nodejs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// InBrowser runs a script of test/e2e/browser/scripts against three nodes of mcpraft dev with these flags, and
// returns its output.
func InBrowser(t *testing.T, script string, flags ...string) string {
	t.Helper()
	folder := clustertest.RepoFile("test/e2e/browser/scripts")
	if _, err := os.Stat(filepath.Join(folder, "node_modules")); err != nil {
		prereq.Missing(t, "run `make console`, which needs npm and Chromium")
	}
	home := t.TempDir()
	path := filepath.Join(home, "ready.json")
	dev := procs.Start(t, "dev", home, append([]string{"dev", "--nodes", "3", "--ephemeral", "--ready-file", path}, flags...)...)
	clustertest.Eventually(t, "the ready file", func() bool {
		_, ok := procs.ReadReadyFile(t, path)
		return ok
	})
	said, err := exec.CommandContext(t.Context(), "node", filepath.Join(folder, script), path, procs.Binary).CombinedOutput()
	if err != nil || !strings.HasSuffix(strings.TrimSpace(string(said)), "done") {
		t.Fatalf("%v\n%s\nthe cluster said:\n%s", err, said, dev.Output.String())
	}
	t.Logf("\n%s", said)
	return string(said)
}
