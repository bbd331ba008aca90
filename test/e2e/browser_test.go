package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestTheConsoleInABrowser: a person signs in, adds a server, tries tools, sees the leader die and goes on at
// another node; nothing on any page keeps anybody out, or breaks the policy (test/console/browser.mjs).
func TestTheConsoleInABrowser(t *testing.T) {
	inBrowser(t, "browser.mjs", "12s")
}

// TestEachPageInEachStateInABrowser: empty, loading, failing, without a leader, behind, gone, signed out and not
// allowed, in both colours and on a narrow screen (test/console/states.mjs).
func TestEachPageInEachStateInABrowser(t *testing.T) {
	if os.Getenv("CONSOLE_STATES") == "" {
		t.Skip("it takes minutes: run `make console-states`")
	}
	inBrowser(t, "states.mjs", "1h")
}

// inBrowser runs a script of test/console against three nodes, of which one that is killed stays dead for so long.
func inBrowser(t *testing.T, script, dead string) {
	t.Helper()
	const folder = "../console"
	if _, err := os.Stat(filepath.Join(folder, "node_modules")); err != nil {
		t.Skip("run `make console`, which needs npm and Chromium")
	}
	home := t.TempDir()
	path := filepath.Join(home, "ready.json")
	dev := start(t, "dev", home, "dev", "--nodes", "3", "--ephemeral", "--restart-after", dead, "--ready-file", path)
	eventually(t, "the ready file", func() bool {
		_, ok := readReady(t, path)
		return ok
	})
	said, err := exec.CommandContext(t.Context(), "node", filepath.Join(folder, script), path, binary).CombinedOutput()
	if err != nil || !strings.HasSuffix(strings.TrimSpace(string(said)), "done") {
		t.Fatalf("%v\n%s\nthe cluster said:\n%s", err, said, dev.output.String())
	}
	t.Logf("\n%s", said)
}
