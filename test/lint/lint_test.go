//go:build unix

package lint

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// fakeLinter prints its directory and its arguments, and fails if it is the linter in $FAILING.
const fakeLinter = `#!/bin/sh
echo "$(basename "$0") in $PWD${GOOS:+ for $GOOS}: $*"
test "$(basename "$0")" != "$FAILING"
`

var linters = []string{"eslint", "ruff", "shellcheck", "golangci-lint"}

// A checkout is a Git repository with one commit, which has the tag "base", and some later changes.
type checkout struct {
	t            *testing.T
	dir, linters string
}

func newCheckout(t *testing.T) *checkout {
	if exec.Command("bash", "-c", "command -v git && type mapfile").Run() != nil {
		prereq.Missing(t, "install Git, and Bash 4 or later")
	}
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := &checkout{t: t, dir: dir, linters: t.TempDir()}
	for _, name := range linters {
		if err := os.WriteFile(filepath.Join(c.linters, name), []byte(fakeLinter), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	c.run(`git init -q
		mkdir edited untouched nested
		touch go.mod nested/go.mod
		for file in edited/a.go untouched/a.go old.js old.py old.sh before.js; do echo "$file" >"$file"; done
		git add . && git commit -qm base && git tag base

		for file in edited/a.go old.js old.py old.sh committed.mjs; do echo new >>"$file"; done
		git mv before.js renamed.js
		git add . && git commit -qm later

		mkdir crash mac
		echo '//go:build failpoint' >crash/a_test.go
		echo '#!/usr/bin/env bash' >script
		touch nested/a_test.go mac/a_darwin.go 'un tracked.js' new.py new.sh notes.txt`)
	return c
}

func (c *checkout) command(name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(c.t.Context(), name, args...)
	cmd.Dir = c.dir
	cmd.Env = []string{
		"PATH=" + c.linters + ":" + os.Getenv("PATH"),
		"GIT_AUTHOR_NAME=test", "GIT_COMMITTER_NAME=test", "EMAIL=test@example.org",
		"GOLANGCI_LINT=golangci-lint", "ESLINT=eslint", "RUFF=ruff",
	}
	return cmd
}

func (c *checkout) run(script string) {
	c.t.Helper()
	out, err := c.command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		c.t.Fatalf("%v\n%s", err, out)
	}
}

// lint runs lint.sh while one linter fails, and returns the output with short paths.
func (c *checkout) lint(base, failing string) (string, error) {
	script, err := filepath.Abs("lint.sh")
	if err != nil {
		c.t.Fatal(err)
	}
	if _, err := os.Stat(script); err != nil { // also makes the script an input of the cached result
		c.t.Fatal(err)
	}
	cmd := c.command(script, base)
	cmd.Env = append(cmd.Env, "FAILING="+failing)
	out, err := cmd.CombinedOutput()
	return strings.NewReplacer(c.dir, "ROOT", filepath.Dir(script), "CONFIG").Replace(string(out)), err
}

func TestOnlyNewCodeIsLinted(t *testing.T) {
	got, err := newCheckout(t).lint("base", "")
	want := `eslint in ROOT: --config CONFIG/eslint.config.mjs --max-warnings 0 committed.mjs un tracked.js
ruff in ROOT: check --no-cache --config CONFIG/ruff.toml new.py
shellcheck in ROOT: new.sh script
golangci-lint in ROOT for darwin: run --show-stats=false --new-from-rev=base ROOT/mac
golangci-lint in ROOT: run --show-stats=false --new-from-rev=base ROOT/edited
golangci-lint in ROOT: run --show-stats=false --enable-only=unused ROOT/edited
golangci-lint in ROOT: run --show-stats=false --build-tags=failpoint --new-from-rev=base ROOT/crash
golangci-lint in ROOT/nested: run --show-stats=false --new-from-rev=base ROOT/nested
golangci-lint in ROOT/nested: run --show-stats=false --enable-only=unused ROOT/nested
`
	if err != nil || got != want {
		t.Errorf("got %v and\n%s\nwant\n%s", err, got, want)
	}
}

func TestAFindingOfAnyLinterFailsAndStopsNoOtherLinter(t *testing.T) {
	c := newCheckout(t)
	for _, failing := range linters {
		out, err := c.lint("base", failing)
		if err == nil {
			t.Errorf("the script passed although %s failed", failing)
		}
		for _, name := range linters {
			if !strings.Contains(out, name+" in ") {
				t.Errorf("%s did not run after %s failed:\n%s", name, failing, out)
			}
		}
	}
}

func TestAMissingBaseFails(t *testing.T) {
	out, err := newCheckout(t).lint("0123456", "")
	if err == nil || !strings.Contains(out, "git fetch --unshallow") {
		t.Errorf("got %v and\n%s", err, out)
	}
}
