//go:build unix

package main

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// The stage suite tests the directory a/b. The file bin/broken, which is not an input, fails it.
const testMakefile = `
suite:
	@: test ./a/b
	@test ! -e bin/broken
tree fine:
	@:
bad:
	@printf 'ok  \tpassing/package\n'; seq 1001 1300; false
edits:
	@touch -t 200101010000 a/a.go
adds:
	@touch a/new.go; rm a/new.go
appends:
	@echo >>a/b/b_test.go
blocks:
	@sh -c 'trap "" INT; exec 3>bin/pipe; echo started >&3; exec tail -f /dev/null' & wait
needs-bad: bad
notices:
	@printf 'first failure\nFLAKY: TestA\nWARNING: long page\n'
breaks:
	@touch bin/broken; echo >>a/a.go
`

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func needPrograms(t *testing.T) {
	t.Helper()
	for _, name := range []string{"make", "git"} {
		if _, err := exec.LookPath(name); err != nil {
			prereq.Missing(t, "install %s", name)
		}
	}
}

// newRunner returns a runner for a new repository with testMakefile.
func newRunner(t *testing.T, foreground ...string) *runner {
	t.Helper()
	needPrograms(t)
	r := &runner{root: t.TempDir(), env: []string{"PATH=" + os.Getenv("PATH")}, make: "make", goTool: "echo", foreground: foreground}
	write(t, r, "Makefile", testMakefile)
	write(t, r, ".gitignore", "/bin/\n")
	write(t, r, "a/a.go", "package a")
	git(t, r, "init")
	return r
}

func git(t *testing.T, r *runner, args ...string) {
	t.Helper()
	_, err := r.output(t.Context(), append([]string{"git"}, args...)...)
	must(t, err)
}

func write(t *testing.T, r *runner, name, text string) {
	t.Helper()
	file := filepath.Join(r.root, name)
	must(t, os.MkdirAll(filepath.Dir(file), 0o700))
	must(t, os.WriteFile(file, []byte(text), 0o600))
}

// expect runs the stages, checks the final table and the error, and returns the output.
func expect(ctx context.Context, t *testing.T, r *runner, want map[string]status) string {
	t.Helper()
	var out strings.Builder
	r.out = &out
	err := r.run(ctx)
	_, table, _ := strings.Cut(out.String(), "\nSTAGE ")
	success := true
	for stage, s := range want {
		success = success && (s == passed || s == skipped)
		if !regexp.MustCompile(`(?m)^` + stage + ` +` + regexp.QuoteMeta(string(s)) + ` +(-|\w+s)`).MatchString(table) {
			t.Fatalf("the table does not report %s as %q (run returned %v):\n%s", stage, s, err, &out)
		}
	}
	if success != (err == nil) {
		t.Fatalf("run returned %v after:\n%s", err, &out)
	}
	return out.String()
}

func TestAFailureStopsNoOtherStage(t *testing.T) {
	t.Parallel()
	r := newRunner(t, "needs-bad", "fine")
	r.prepare, r.background = []string{"bad"}, []string{"tree"}
	r.env = append(r.env, "MAKEFLAGS=i -- SEEDS=1") // make -i must not hide the failure
	out := expect(t.Context(), t, r, map[string]status{"needs-bad": failed, "fine": passed, "tree": passed})
	if !strings.Contains(out, "\n1001\n") || !strings.Contains(out, "\n1300\n") || strings.Contains(out, "\n1150\n") || strings.Contains(out, "passing/package") {
		t.Errorf("want the start and the end of the log, without the passing package:\n%s", out)
	}
	if log, err := os.ReadFile(filepath.Join(r.root, "bin/check/needs-bad.log")); !strings.Contains(string(log), "\n1150\n") {
		t.Errorf("the log is incomplete (%v):\n%s", err, log)
	}
	expect(t.Context(), t, r, map[string]status{"needs-bad": failed, "fine": skipped, "tree": skipped})

	r.env = append(r.env, "CI=true")
	if out := expect(t.Context(), t, r, map[string]status{"needs-bad": failed}); !strings.Contains(out, "\n1150\n") {
		t.Errorf("under CI, want the whole log:\n%s", out)
	}
}

func TestAFailedFirstStageStopsTheRun(t *testing.T) {
	t.Parallel()
	r := newRunner(t, "fine")
	r.first, r.prepare, r.background = []string{"bad", "suite"}, []string{"breaks"}, []string{"tree"}
	expect(t.Context(), t, r, map[string]status{"bad": failed, "suite": passed, "fine": notRun, "tree": notRun})

	r.first = []string{"suite"} // it passes, and the preparation then changes its inputs
	expect(t.Context(), t, r, map[string]status{"suite": failed, "fine": notRun})
}

func TestTheSummaryNamesFlakyTestsAndWarnings(t *testing.T) {
	t.Parallel()
	r := newRunner(t, "notices")
	r.env = append(r.env, "CI=true")
	for _, want := range []status{passed, skipped} {
		out := expect(t.Context(), t, r, map[string]status{"notices": want})
		if !strings.HasSuffix(out, "s\nFLAKY: TestA (bin/check/notices.log)\nWARNING: long page (bin/check/notices.log)\n") ||
			want == passed && !strings.Contains(out, "first failure") {
			t.Errorf("want the first failure before the table, and the notices after it:\n%s", out)
		}
	}
}

func TestOnlyAChangedInputRepeatsAStage(t *testing.T) {
	t.Parallel()
	r := newRunner(t, "suite")
	r.background, r.wholeTree = []string{"tree"}, []string{"tree"}
	file := func(name string) func() { return func() { write(t, r, name, "changed") } }
	variable := func(entry string) func() { return func() { r.env = append(r.env, entry) } }
	for _, step := range []struct {
		name        string
		change      func()
		suite, tree status
	}{
		{"first run", func() {}, passed, passed},
		{"no change", func() {}, skipped, skipped},
		{"ignored file", file("bin/other"), skipped, skipped},
		{"content", file("a/a.go"), passed, passed},
		{"same content", file("a/a.go"), skipped, skipped},
		{"git add", func() { git(t, r, "add", "Makefile") }, skipped, skipped},
		{"mode", func() { must(t, os.Chmod(filepath.Join(r.root, "a/a.go"), 0o700)) }, passed, passed},
		{"deletion", func() { git(t, r, "add", "."); must(t, os.Remove(filepath.Join(r.root, "a/a.go"))) }, passed, passed},
		{"own test", file("a/b/b_test.go"), passed, passed},
		{"other test", file("a/a_test.go"), skipped, passed},
		{"nested repository", func() { git(t, r, "init", "nested"); file("nested/x")() }, passed, passed},
		{"its file", file("nested/y"), passed, passed},
		{"its history", file("nested/.git/description"), skipped, skipped},
		{"linked directory", func() { file("bin/linked/x")(); must(t, os.Symlink("bin/linked", filepath.Join(r.root, "link"))) }, passed, passed},
		{"linked file", file("bin/linked/y"), passed, passed},
		{"variable", variable("SEEDS=5"), passed, passed},
		{"terminal", variable("SSH_TTY=/dev/pts/9"), skipped, skipped},
		{"go env", func() { r.goTool = "echo go2" }, passed, passed},
		{"named binary", variable("MCPRAFT_BINARY=" + filepath.Join(r.root, "bin/mcpraft")), passed, passed},
		{"content of the binary", file("bin/mcpraft"), passed, passed},
		{"all", func() { r.all = true }, passed, passed},
	} {
		t.Log(step.name)
		step.change()
		expect(t.Context(), t, r, map[string]status{"suite": step.suite, "tree": step.tree})
	}
}

func TestANewProgramRepeatsAStage(t *testing.T) {
	r := newRunner(t, "fine")
	t.Setenv("PATH", filepath.Join(r.root, "bin")+":"+os.Getenv("PATH"))
	expect(t.Context(), t, r, map[string]status{"fine": passed})
	must(t, os.WriteFile(filepath.Join(r.root, "bin/chromium"), nil, 0o700))
	expect(t.Context(), t, r, map[string]status{"fine": passed})
}

func TestOnlyOtherTestsAndTheirDataAreNotInputs(t *testing.T) {
	patterns := recipe("A=b go test -count=1 \\\n ./a/b ./c/...\ncd m && go test .\ngo vet ./d\ntest -d ./d\n").patterns()
	for name, want := range map[string]bool{
		"README.md": true, "d/d.go": true, "d/d_test.go": false, "d/testdata/x": false, "x_test.go": false,
		"a/b/b_test.go": true, "a/b/testdata/x/y": true, "a/b/c/c_test.go": false, "a/bb/testdata/x": false,
		"a/a_test.go": false, "a/testdata/x": true, "testdata/x": true, "test/internal/procs/testdata/x": true,
		"c/c_test.go": true, "c/d/d_test.go": true, "c/d/testdata/x": true, "cc/c_test.go": false, "m/m_test.go": true,
	} {
		if got := isInput(name, patterns); got != want {
			t.Errorf("isInput(%q, %q) = %v, want %v", name, patterns, got, want)
		}
	}
}

func TestAFailureRemovesTheRecord(t *testing.T) {
	t.Parallel()
	r := newRunner(t, "suite")
	expect(t.Context(), t, r, map[string]status{"suite": passed})
	write(t, r, "bin/broken", "")
	r.all = true
	expect(t.Context(), t, r, map[string]status{"suite": failed})
	r.all = false
	expect(t.Context(), t, r, map[string]status{"suite": failed})
}

func TestAnEditDuringAStagePreventsTheRecord(t *testing.T) {
	t.Parallel()
	r := newRunner(t, "edits")
	expect(t.Context(), t, r, map[string]status{"edits": outdated})
	expect(t.Context(), t, r, map[string]status{"edits": passed})
}

func TestAnEditAfterAStageWithdrawsItsSuccess(t *testing.T) {
	t.Parallel()
	r := newRunner(t, "suite", "fine", "appends")
	write(t, r, "a/b/b_test.go", "package b")
	expect(t.Context(), t, r, map[string]status{"suite": outdated, "fine": passed, "appends": passed})
	r.foreground = []string{"suite", "fine"}
	expect(t.Context(), t, r, map[string]status{"suite": passed, "fine": skipped})
	r.foreground = append(r.foreground, "appends")
	must(t, os.Remove(filepath.Join(r.root, stateDir, "appends.passed")))
	expect(t.Context(), t, r, map[string]status{"suite": outdated, "fine": skipped}) // suite was skipped
}

func TestAnEditDuringARunClearsTheCacheOfGoTest(t *testing.T) {
	t.Parallel()
	r := newRunner(t, "fine")
	write(t, r, "bin/go", `[ "$1" = env ] || echo "$@" >bin/called`)
	r.goTool = "sh bin/go"
	expect(t.Context(), t, r, map[string]status{"fine": passed})
	called := filepath.Join(r.root, "bin/called")
	if _, err := os.Stat(called); err == nil {
		t.Error("a run without edits cleared the cache")
	}
	r.foreground = []string{"edits"}
	expect(t.Context(), t, r, map[string]status{"edits": outdated})
	if args, err := os.ReadFile(called); string(args) != "clean -testcache\n" {
		t.Errorf("go received %q (%v), want clean -testcache", args, err)
	}
}

func TestAKilledRunClearsTheCacheOfGoTestNextTime(t *testing.T) {
	t.Parallel()
	r := newRunner(t, "fine")
	write(t, r, "bin/go", `[ "$1" = env ] || echo "$@" >bin/called`)
	write(t, r, stateDir+"/running", "")
	r.goTool = "sh bin/go"
	expect(t.Context(), t, r, map[string]status{"fine": passed})
	if args, err := os.ReadFile(filepath.Join(r.root, "bin/called")); string(args) != "clean -testcache\n" {
		t.Errorf("go received %q (%v), want clean -testcache", args, err)
	}
}

func TestATemporaryFilePreventsTheRecord(t *testing.T) {
	t.Parallel()
	r := newRunner(t, "adds")
	must(t, os.Chtimes(filepath.Join(r.root, "a"), time.Time{}, time.Unix(1, 0))) // the clock can be coarse
	if out := expect(t.Context(), t, r, map[string]status{"adds": passed}); !strings.Contains(out, "cannot record that adds passed") {
		t.Errorf("want a warning that the pass is not recorded:\n%s", out)
	}
}

func TestNoStageIsSkippedWithoutGit(t *testing.T) {
	t.Parallel()
	r := newRunner(t, "fine")
	r.env = append(r.env, "GIT_DIR=missing")
	expect(t.Context(), t, r, map[string]status{"fine": unverified})
	if out := expect(t.Context(), t, r, map[string]status{"fine": unverified}); !strings.Contains(out, "cannot determine whether files changed") {
		t.Errorf("want a warning that the inputs are unknown:\n%s", out)
	}
}

func TestTwoRunsCannotShareADirectory(t *testing.T) {
	t.Parallel()
	r := newRunner(t, "fine")
	unlock, err := r.lock()
	must(t, err)
	defer unlock()
	r.out = io.Discard
	if err := r.run(t.Context()); err == nil || !strings.Contains(err.Error(), "other make check") {
		t.Errorf("run returned %v, want an error about the other run", err)
	}
}

func TestAnInterruptStopsEveryProcessAndPrintsTheTable(t *testing.T) {
	t.Parallel()
	r := newRunner(t, "fine", "blocks", "tree")
	pipe := filepath.Join(r.root, "bin/pipe")
	must(t, os.Mkdir(filepath.Dir(pipe), 0o700))
	must(t, syscall.Mkfifo(pipe, 0o600))
	ctx, interrupt := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		defer interrupt()
		f, err := os.Open(pipe)
		if err == nil {
			defer f.Close()
			_, _ = bufio.NewReader(f).ReadString('\n')
			interrupt()
			_, err = io.ReadAll(f) // returns when the process that ignores SIGINT has ended
		}
		ended <- err
	}()
	expect(ctx, t, r, map[string]status{"fine": passed, "blocks": interrupted, "tree": notRun})
	must(t, <-ended)
}
