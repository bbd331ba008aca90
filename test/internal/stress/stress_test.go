//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

const sampleTests = `package a

import "testing"

var runs int

func TestSteady(t *testing.T) {}

func TestSkipped(t *testing.T) { t.Skip() }

func TestFlaky(t *testing.T) {
	if runs++; runs == 7 {
		t.Fatal("the seventh run")
	}
}
`

func write(t *testing.T, s *stress, name, text string) {
	t.Helper()
	file := filepath.Join(s.root, name)
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func newStress(t *testing.T) *stress {
	s := &stress{root: t.TempDir(), goTool: "go", pattern: ".", budget: time.Hour, maxRuns: 20, workers: 2, out: t.Output()}
	write(t, s, "go.mod", "module example.org/m\n")
	write(t, s, "a/a_test.go", sampleTests)
	return s
}

func TestRareFailuresAndBuildErrorsAreReported(t *testing.T) {
	s := newStress(t)
	write(t, s, "b/b_test.go", "package b\nvar _ = missing\n")
	err := s.run(t.Context(), []string{"./..."})
	if len(s.failures) != 2 || err == nil || !strings.Contains(err.Error(), "FAIL ./a TestFlaky") || !strings.Contains(err.Error(), "FAIL ./b build") {
		t.Errorf("run returned %v", err)
	}
	if want := s.maxRuns + 2; s.runs != want { // TestSteady, and the first batch of TestFlaky
		t.Errorf("%d runs passed, want %d", s.runs, want)
	}
	if log, err := os.ReadFile(filepath.Join(s.root, logDir, "a/TestFlaky.log")); !strings.Contains(string(log), "the seventh run") {
		t.Errorf("the log has %q (%v)", log, err)
	}
}

func TestEveryTestRunsTwiceWithoutABudget(t *testing.T) {
	s := newStress(t)
	s.budget = 0
	if err := s.run(t.Context(), []string{"./a"}); err != nil || s.runs != 4 || s.skipped != 1 {
		t.Errorf("run returned %v after %d runs and %d skips, want 4 and 1", err, s.runs, s.skipped)
	}
}

func TestOnlyChangedPackagesAreSelected(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		prereq.Missing(t, "install git")
	}
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	s := newStress(t)
	write(t, s, "a/inner/a_test.go", sampleTests)
	write(t, s, "b/a_test.go", sampleTests)
	for _, args := range []string{"init", "add .", "-c user.name=test -c user.email=test@example.org commit -m first"} {
		if _, err := s.output(t.Context(), ".", "git", strings.Fields(args)...); err != nil {
			t.Fatal(err)
		}
	}
	write(t, s, "a/inner/a_test.go", "package a")
	write(t, s, "b/testdata/new file", "")
	write(t, s, "README.md", "")
	s.since = "HEAD"
	if dirs, err := s.packages(t.Context(), []string{"./..."}); !slices.Equal(dirs, []string{"./a/inner", "./b"}) {
		t.Errorf("packages returned %q, %v", dirs, err)
	}
}
