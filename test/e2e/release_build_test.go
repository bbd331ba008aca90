package e2e

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/compat"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// buildPreviousRelease returns the binary of the previous release, built from the history of this repository.
// Its highest cluster version is fsm.MinVersion.
func buildPreviousRelease(t *testing.T) string {
	t.Helper()
	commit := clustertest.PreviousRelease(t)
	if exec.CommandContext(t.Context(), "git", "cat-file", "-e", commit+"^{commit}").Run() != nil {
		prereq.Missing(t, "the release to upgrade from, commit %s, is not in this clone: git fetch --unshallow", commit)
	}
	releaseBuild.Lock()
	defer releaseBuild.Unlock()
	program, err := cachedRelease(commit)
	if err != nil {
		t.Fatalf("cannot build release %s: %v", commit, err)
	}
	return program
}

// releaseBuild makes parallel tests wait for one build.
var releaseBuild sync.Mutex

// hasUpgradeStep reports whether the upgrade steps of the changelog have name in backticks. test/apidiff.sh
// applies the same rule.
func hasUpgradeStep(t *testing.T, name string) bool {
	t.Helper()
	steps := compat.UpgradeSteps(clustertest.ReadRepoFile(t, "CHANGELOG.md"))
	return strings.Contains(steps, "`"+name+"`")
}

// releaseScript builds the commit $0 in the new directory $1, and writes the binary to $2.
const releaseScript = `mkdir "$1"; git -C ../.. archive "$0" | tar -x -C "$1"; cd "$1"; go build -o "$2" ./cmd/mcpraft`

// cachedRelease returns the binary of a commit in bin/releases. It builds the binary unless an earlier run
// has built it with the same toolchain and settings.
func cachedRelease(commit string) (string, error) {
	settings, err := exec.Command("go", "env", "GOVERSION", "GOOS", "GOARCH", "GOAMD64", "GOARM64", "GOFIPS140", "GOEXPERIMENT", "GOFLAGS", "CGO_ENABLED").Output()
	if err != nil {
		return "", fmt.Errorf("cannot run go env: %w", err)
	}
	key := sha256.Sum256(append(settings, releaseScript...))
	dir := clustertest.RepoFile("bin", "releases", fmt.Sprintf("%s-%x", commit, key[:6]))
	program := filepath.Join(dir, "mcpraft")
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	// The rename hides an incomplete binary from concurrent and later runs.
	partial := program + "." + rand.Text()
	defer os.Remove(partial)
	if out, err := exec.Command("sh", "-ec", releaseScript, commit, filepath.Join(procs.Scratch, commit), partial).CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w\n%s", err, out)
	}
	return program, os.Rename(partial, program)
}
