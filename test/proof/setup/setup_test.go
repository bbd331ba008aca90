package setup

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

func TestMovedServersBehaveAsBefore(t *testing.T) {
	runScript(t, "setup-proof", "servers.mjs")
}

func TestAgentsGetTheSameResultAfterSetup(t *testing.T) {
	runScript(t, "setup-agents", "agents.mjs")
}

// isolation holds the arguments of unshare that run a command as an ordinary user with only loopback.
// The kernel ends the remaining processes when the command exits. The shell stays, to reap orphans.
var isolation = []string{
	"--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child",
	"sh", "-ec", `PATH="$PATH:/usr/sbin:/sbin" ip link set lo up; unshare --map-user=1000 --map-group=1000 "$@"; exit`, "sh",
}

// runScript runs a script of this directory in isolation, if the make target has selected it.
func runScript(t *testing.T, target, script string) {
	if os.Getenv("SETUP_PROOF") != target {
		t.Skip("run make " + target)
	}
	if out, err := exec.Command("unshare", slices.Concat(isolation, []string{"true"})...).CombinedOutput(); err != nil {
		prereq.Missing(t, "the test needs Linux with user namespaces, iproute2 and util-linux 2.35: %v: %s", err, out)
	}
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	command := []string{"node", clustertest.RepoFile("test", "proof", "setup", script), procs.Binary, dir}
	cmd := exec.CommandContext(t.Context(), "unshare", slices.Concat(isolation, command)...)
	cmd.Env, cmd.SysProcAttr = clustertest.Environment(dir), procs.DieWithParent()
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Run(); err != nil {
		t.Fatalf("%s: %v", script, err)
	}
}
