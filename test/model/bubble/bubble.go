// Package bubble runs a test in a synctest bubble in a process of its own: Pebble
// keeps pools with channels of the bubble that made them, and what comes after the
// bubble in the same process would meet them.
package bubble

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// env is set in the process that runs one test in a bubble.
const env = "MCPRAFT_TEST_BUBBLE"

// Run runs f in a bubble. It is called once, first thing in a test that has no
// subtests.
func Run(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	if os.Getenv(env) == t.Name() {
		synctest.Test(t, f)
		return
	}
	t.Parallel()
	args := []string{"-test.run=^" + t.Name() + "$", fmt.Sprint("-test.short=", testing.Short()), fmt.Sprint("-test.cpu=", runtime.GOMAXPROCS(0))}
	if end, ok := t.Deadline(); ok { // it says where it hangs before this process is ended
		args = append(args, "-test.timeout="+max(time.Until(end)-5*time.Second, time.Second).String())
	}
	if testing.Verbose() {
		args = append(args, "-test.v")
	}
	if flag.Lookup("test.testlogfile").Value.String() != "" { // go test will cache the result
		log := filepath.Join(t.TempDir(), "testlog")
		args = append(args, "-test.testlogfile="+log)
		defer adoptInputs(t, log)
	}
	c := exec.CommandContext(t.Context(), os.Args[0], args...)
	c.Env = append(os.Environ(), env+"="+t.Name())
	out, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if testing.Verbose() {
		t.Logf("%s", out)
	}
}

// adoptInputs looks at each file and variable in the test log of a child process. The go command
// records only what this process uses, and would otherwise reuse the result after an input changed.
func adoptInputs(t *testing.T, log string) {
	text, err := os.ReadFile(log)
	if err != nil {
		t.Errorf("cannot read the inputs of the test: %v; run it with -count=1", err)
	}
	dir := "."
	for line := range strings.Lines(string(text)) {
		op, name, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		if op != "getenv" && !filepath.IsAbs(name) {
			name = filepath.Join(dir, name)
		}
		switch op {
		case "getenv":
			_ = os.Getenv(name)
		case "chdir":
			dir = name
		case "open", "stat":
			if info, err := os.Stat(name); err == nil && info.IsDir() {
				_, _ = os.ReadDir(name) // makes its entries an input
			}
		}
	}
}

// TempDir is like t.TempDir, but prefers a file system in memory. Virtual time makes periodic calls
// of fsync frequent.
func TempDir(t testing.TB) string {
	dir, err := os.MkdirTemp("/dev/shm", "mcpraft-test")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
