package e2e

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// The linker silently ignores a -X flag for a variable that has moved.
func TestCommandWithoutAnAddressReachesNoNode(t *testing.T) {
	t.Parallel()
	if !procs.BuiltForTests() {
		t.Skip("MCPRAFT_BINARY names another binary")
	}
	home := t.TempDir()
	if help, _, _ := clustertest.RunCLI(t, home, "context", "--help"); !strings.Contains(help, procs.UnusableAddr) {
		t.Fatal("the binary has the real default address: correct the -X flag in test/make/check.mk and test/internal/procs")
	}
	// The second command takes the address from the default configuration of a node.
	for _, line := range []string{"status", "config reload --token any"} {
		script := exec.CommandContext(t.Context(), "sh", "-c", `"$0" `+line, procs.Binary)
		script.Dir, script.Env = home, clustertest.Environment(home)
		if out, err := script.CombinedOutput(); err == nil || !strings.Contains(string(out), procs.UnusableAddr) {
			t.Errorf("%s in a script: %v\n%s", line, err, out)
		}
	}
}
