package nodejs

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// PeerFile returns the path of a file in test/e2e/peers/programs, which make peers fills.
func PeerFile(t *testing.T, parts ...string) string {
	t.Helper()
	path := clustertest.RepoFile(append([]string{"test/e2e/peers/programs"}, parts...)...)
	if _, err := os.Stat(path); err != nil {
		skipUnlessInstalled(t)
		t.Fatalf("cannot find a file of test/e2e/peers/programs: %v; correct the path, or run make peers again", err)
	}
	return path
}

// Run runs a JavaScript program, and returns its output and exit code.
func Run(t *testing.T, dir string, env []string, args ...string) (output string, code int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), Binary(t), args...)
	var out bytes.Buffer
	cmd.Dir = dir
	// The suites start the same programs hundreds of times, and each start would compile them again.
	cache := "NODE_COMPILE_CACHE=" + filepath.Join(procs.Scratch, "node-cache")
	cmd.Env = append(append(clustertest.Environment(dir), "NO_COLOR=1", cache), env...)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); err != nil && cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return out.String(), cmd.ProcessState.ExitCode()
}

// Binary returns the pinned Node.js, or the machine's if the pinned version is not installed.
func Binary(t *testing.T) string {
	t.Helper()
	found, err := filepath.Glob(clustertest.RepoFile("test/e2e/peers/programs/node_modules/node-*/bin/node"))
	if err == nil && len(found) == 1 {
		return found[0]
	}
	path, err := exec.LookPath("node")
	if err != nil {
		skipUnlessInstalled(t)
		t.Fatalf("cannot find Node.js: %v; run make peers again", err)
	}
	return path
}

// skipUnlessInstalled ends the test if make peers has not run. After it has, a missing file is a defect.
func skipUnlessInstalled(t *testing.T) {
	t.Helper()
	if _, err := os.Stat(clustertest.RepoFile("test/e2e/peers/programs/node_modules")); err != nil {
		prereq.Missing(t, "the JavaScript clients and servers are not installed: run make peers, which needs npm")
	}
}
