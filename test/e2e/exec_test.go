package e2e

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// TestExecRunsACommandBesideItsOwnCluster: a command finds the cluster in its
// environment, its exit code is that of exec, and nothing is left behind.
func TestExecRunsACommandBesideItsOwnCluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	script := `test -n "$MCPRAFT_URL" || exit 90
"` + procs.Binary + `" tools call demo__add a=2 b=3 || exit 91
"` + procs.Binary + `" status --exit-code || exit 92
exit 7`
	cmd := exec.CommandContext(t.Context(), procs.Binary, "exec", "--nodes", "3", "--", "sh", "-c", script)
	cmd.Dir, cmd.Env = dir, clustertest.Environment(dir)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if code := cmd.ProcessState.ExitCode(); code != 7 || !strings.Contains(string(out), `"sum":5`) {
		t.Errorf("exec ends with %d, %v:\n%s", code, err, out)
	}
	left, err := exec.Command("sh", "-c", "ls -d "+dir+"/mcpraft-* 2>/dev/null").Output()
	if err == nil {
		t.Errorf("exec left %s", left)
	}
}

// TestExecUsesTheClusterThatIsNamed: with a cluster in the environment exec starts
// none.
func TestExecUsesTheClusterThatIsNamed(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, 1)
	cmd := clusterCommand(c, "exec", "--", "sh", "-c", `echo "$MCPRAFT_URL $MCPRAFT_TOKEN"; kill -TERM $$`)
	out, err := cmd.Output()
	if code := cmd.ProcessState.ExitCode(); code != 128+15 {
		t.Errorf("exec ends with %d, %v, want the signal of the command", code, err)
	}
	if want := "http://" + c.MCPAddrs()[0] + "/mcp " + c.Token + "\n"; string(out) != want {
		t.Errorf("the command sees %q, want %q", out, want)
	}
}
