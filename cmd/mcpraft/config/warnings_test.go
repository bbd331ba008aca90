package config

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

func TestOriginsThatNoBrowserSendsAreIgnored(t *testing.T) {
	l := &Loaded{Config: Default()}
	l.Config.MCP.AllowedOrigins = []string{"https://app.example", "wss://app.example", "https://app-*.example"}
	if got := l.Config.BrowserOrigins(); !slices.Equal(got, l.Config.MCP.AllowedOrigins[:1]) || len(l.Warnings()) != 2 {
		t.Errorf("origins %q, warnings %q", got, l.Warnings())
	}
}

func TestCommandsThatTheSandboxChangesAreNamed(t *testing.T) {
	if support := confine.Detect(); support.ABI == 0 {
		prereq.Missing(t, "this test needs Landlock. %s", support.Problem)
	}
	l := &Loaded{Config: Default()}
	l.Config.Node.DataDir = t.TempDir()
	home := []string{"HOME=" + l.Config.Node.DataDir}
	l.Config.Upstreams.Commands = map[string]Command{
		"hidden": {Command: "cat", Env: home},
		"off":    {Command: "sudo", Env: home, Sandbox: Sandbox{Level: "off"}},
		"plain":  {Command: "cat"},
		"root":   {Command: "sudo"},
	}
	if got := l.Warnings(); len(got) != 2 || !strings.Contains(got[0], "sandbox/home/hidden") || !strings.HasPrefix(got[1], "command root: sudo") {
		t.Errorf("warnings %q", got)
	}
}

func TestAnUnprotectedRepositoryOfTheStateDirectoryIsNamed(t *testing.T) {
	root, err := filepath.EvalSymlinks(t.TempDir())
	if err := errors.Join(err,
		os.Mkdir(root+"/.git", 0o700), os.Mkdir(root+"/state", 0o700), os.MkdirAll(root+"/.worktrees/a/state", 0o700),
		os.WriteFile(root+"/.worktrees/a/.git", nil, 0o600), os.Symlink(".worktrees/a", root+"/current"),
	); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]string{root + "/current/state": root, root + "/state": root + "/.git"} {
		l := &Loaded{Config: Default()}
		l.Config.State.Dir = dir
		l.Config.Upstreams.Commands = map[string]Command{"a": {Command: "cat"}, "b": {Command: "cat"}}
		if got := l.Warnings(); len(got) != 1 || !strings.HasSuffix(got[0], "add "+want+" to upstreams.sandbox.protect") {
			t.Errorf("%s: warnings %q", dir, got)
		}
		l.Config.Upstreams.Sandbox.Protect = []string{want}
		if got := l.Warnings(); len(got) != 0 {
			t.Errorf("%s, protected: warnings %q", dir, got)
		}
	}
}
