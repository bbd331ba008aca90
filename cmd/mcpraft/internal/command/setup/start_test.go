package setup

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

func TestTheServiceRecordsNothingThatEndsWithTheLogin(t *testing.T) {
	root, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	runtimeDir, installed := root+"/run", root+"/node/bin"
	for _, dir := range []string{runtimeDir + "/tools", installed} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(filepath.Dir(installed), runtimeDir+"/shell-1"); err != nil {
		t.Fatal(err)
	}
	env := []string{
		"PATH=" + runtimeDir + "/shell-1/bin:" + runtimeDir + "/tools:/usr/bin", "XDG_RUNTIME_DIR=" + runtimeDir,
		"SSH_AUTH_SOCK=/tmp/ssh-1/agent", "DISPLAY=:1", "NO_PROXY=a.example",
	}
	var notes strings.Builder
	n := &node{app: &cli.App{Stderr: &notes, Environ: func() []string { return env }, Getenv: func(name string) string {
		for _, variable := range env {
			if value, ok := strings.CutPrefix(variable, name+"="); ok {
				return value
			}
		}
		return ""
	}}}
	if got, want := n.environment()[1:], []string{"PATH=" + installed + ":/usr/bin", "NO_PROXY=a.example"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if !strings.Contains(notes.String(), runtimeDir+"/tools") {
		t.Errorf("no note names the dropped directory: %q", &notes)
	}
}
