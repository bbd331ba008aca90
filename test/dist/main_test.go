package dist

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

const (
	module  = "github.com/mcpraft/mcpraft"
	number  = "0.9.0"
	version = "v" + number
	arch    = runtime.GOARCH

	// patience bounds every wait. It is no measure of anything.
	patience = 3 * time.Minute
)

var (
	repository string // this one
	scratch    string // for all tests
	clone      string // of the repository, with the tag
	dist       string // the release
)

// reuseVariable names a directory that retains the built packages between runs, for work on a test.
// They are not rebuilt after a commit.
const reuseVariable = "DIST_REUSE"

func TestMain(m *testing.M) {
	if os.Getenv("DIST_CHECK") == "" {
		fmt.Println("skipped: make dist-check runs this")
		return
	}
	err := prepare()
	code := 1
	if err == nil {
		code = m.Run()
	} else {
		fmt.Println(err)
	}
	if os.Getenv(reuseVariable) == "" {
		os.RemoveAll(scratch)
	}
	os.Exit(code)
}

func prepare() (err error) {
	if repository, err = filepath.Abs("../.."); err != nil {
		return err
	}
	if scratch = os.Getenv(reuseVariable); scratch == "" {
		if scratch, err = os.MkdirTemp("", "dist-check-"); err != nil {
			return err
		}
	}
	clone, dist = filepath.Join(scratch, "clone"), filepath.Join(scratch, "clone", "dist")
	if _, err := os.Stat(dist); err == nil {
		return nil
	}
	_, err = shell(scratch, `git clone -q "$1" clone; cd clone; git tag -f $2; make dist TAG=$2 PLATFORMS=linux/$3 RUNTIMES=$3`, repository, version, arch)
	return err
}

// shell runs a script in dir, and is all that it has written.
func shell(dir, script string, args ...string) (string, error) {
	cmd := exec.Command("sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Dir = dir
	said, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s %q: %w\n%s", script, args, err, said)
	}
	return strings.TrimSpace(string(said)), err
}

// must is shell for what has to succeed.
func must(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	said, err := shell(cmp.Or(dir, scratch), script, args...)
	if err != nil {
		t.Fatal(err)
	}
	return said
}

// released is the one file of the release that matches a pattern.
func released(t *testing.T, pattern string) string {
	t.Helper()
	found, _ := filepath.Glob(filepath.Join(dist, pattern))
	if len(found) != 1 {
		t.Fatalf("the release has %q for %s", found, pattern)
	}
	return found[0]
}

func wantWords(t *testing.T, text string, words ...string) {
	t.Helper()
	for _, word := range words {
		if !strings.Contains(text, word) {
			t.Fatalf("%q is missing in:\n%s", word, text)
		}
	}
}

// eventually waits until try has nothing to object.
func eventually(t *testing.T, try func() error) {
	t.Helper()
	tick, limit := time.NewTicker(250*time.Millisecond), time.After(patience)
	defer tick.Stop()
	for err := try(); err != nil; err = try() {
		select {
		case <-tick.C:
		case <-limit:
			t.Fatalf("not within %v: %v", patience, err)
		}
	}
}
