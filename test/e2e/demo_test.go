package e2e

import (
	"encoding/json"
	"os/exec"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// TestTheDemoLosesNothing runs the demo as a person does, for a shorter time.
func TestTheDemoLosesNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), procs.Binary, "demo", "--duration", "14s", "-o", "json")
	cmd.Env = clustertest.Environment(dir)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Errorf("%v\n%s", err, out) // the report can still show a violation
	}
	var report struct {
		Clean  bool
		Events []struct{ Node, What string }
		Trial  struct {
			Kinds map[string]struct{ OK, Lost, Twice int }
		}
	}
	if err := json.Unmarshal(out, &report); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if !report.Clean || len(report.Events) == 0 || len(report.Trial.Kinds) != 3 {
		clustertest.Violation(t, "the demo says %s", out)
	}
	for kind, k := range report.Trial.Kinds {
		if k.OK == 0 {
			t.Errorf("no call that %s was answered", kind)
		}
	}
}
