package arch

import (
	"os/exec"
	"strings"
	"testing"
)

// TestTheCLIDoesNotImportTheCallPath protects the time of the checks. Each command's tests import the package
// cli, and are linked with all of its dependencies.
func TestTheCLIDoesNotImportTheCallPath(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", module+"/cmd/mcpraft/internal/cli")
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	for _, name := range []string{"server/calls/router", "server/calls/dispatch", "server/calls/cache"} {
		if strings.Contains(string(out), module+"/"+name+"\n") {
			t.Errorf("the package cli depends on %s: move a default to server/calls/defaults, and a conversion to the command that serves", name)
		}
	}
}
