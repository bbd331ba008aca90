package peers

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

var (
	command  = regexp.MustCompile(`(?m)^\$ (.+)$`)
	endpoint = regexp.MustCompile("`(http://[^`]+/mcp)`")
	killLine = regexp.MustCompile(`kill -9 (\d+)`)

	// failure matches a command that the quick start shows failing, and the start of its output.
	failure = regexp.MustCompile(`(?m)^\$ (.+)\n(Not executed\. Approval a-1 is pending|ENOENT: no such file or directory)`)
)

// TestReadmeCommandsWork runs the commands of the README's tour and of the quick start that it
// links to, in order and as written.
func TestReadmeCommandsWork(t *testing.T) {
	t.Run("tour", followTour)
	t.Run("quickstart", followQuickStart)
}

func followTour(t *testing.T) {
	_, tour, ok := strings.Cut(clustertest.ReadRepoFile(t, "README.md"), "\n## Tour\n")
	if !ok {
		t.Fatal("the README has no section named Tour")
	}
	tour, _, _ = strings.Cut(tour, "\n## ")
	home, _ := startDevForReader(t)
	for _, line := range commands(t, tour) {
		shell(t, home, line)
	}
}

func followQuickStart(t *testing.T) {
	first, rest, ok := strings.Cut(clustertest.ReadRepoFile(t, "docs/quickstart.md"), "`kill -9`")
	if !ok {
		t.Fatal("the quick start kills no node")
	}
	home, dev := startDevForReader(t)
	for _, line := range commands(t, first) {
		shell(t, home, line)
	}
	pid, err := strconv.Atoi(killLine.FindStringSubmatch(dev.Output.String())[1])
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	for _, line := range commands(t, first) {
		shell(t, home, line)
	}

	failures := map[string]string{}
	for _, m := range failure.FindAllStringSubmatch(rest, -1) {
		failures[m[1]] = m[2]
	}
	token := ""
	for _, line := range commands(t, rest) {
		if strings.HasPrefix(line, "npx ") {
			procs.StartProgram(t, line, home, "/bin/sh", "-c", "exec "+line)
			procs.AwaitListener(t, "127.0.0.1:3001")
			continue
		}
		if want, ok := failures[line]; ok {
			delete(failures, line) // the held call succeeds when it is repeated
			wantFailure(t, home, line, want)
			continue
		}
		if said := shell(t, home, line); strings.Contains(line, "token create") {
			token = strings.TrimSpace(said)
		}
	}
	found := endpoint.FindStringSubmatch(rest)
	if found == nil {
		t.Fatal("the quick start gives no address for clients")
	}
	// Where that port is taken, dev says which it has taken instead.
	url := strings.Replace(found[1], "http://127.0.0.1:7440", procs.FrontLine.FindStringSubmatch(dev.Output.String())[1], 1)
	g := goclient.Connect(t, "reader", url, token, "2025-11-25")
	clustertest.Eventually(t, "the new server is listed", func() bool {
		sum, err := g.Call(t.Context(), "mine__get-sum", map[string]any{"a": 2, "b": 3})
		return err == nil && strings.Contains(sum, "5")
	})
}

// startDevForReader starts a cluster as `make run` does, and adds mcpraft and npx to PATH. That npx
// runs the packages that `make peers` has installed and fetches nothing.
func startDevForReader(t *testing.T) (home string, dev *clustertest.Process) {
	t.Helper()
	home = t.TempDir()
	if err := os.Mkdir(filepath.Join(home, "bin"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(procs.Binary, filepath.Join(home, "bin", "mcpraft")); err != nil {
		t.Fatal(err)
	}
	installNPX(t, filepath.Join(home, "bin"))
	dev = procs.Start(t, "dev", home, "dev", "--nodes", "3")
	dev.Says("Next:", "kill -9")
	return home, dev
}

// installNPX puts an npx into a folder, which it makes the first of PATH.
func installNPX(t *testing.T, dir string) {
	t.Helper()
	packages := filepath.Dir(filepath.Dir(nodejs.PeerFile(t, "node_modules", "@modelcontextprotocol")))
	script := fmt.Sprintf("#!/bin/sh\n# npx -y PACKAGE ARGUMENT...\npackage=$2; shift 2\nexec %q %q/node_modules/$package/dist/index.js \"$@\"\n", nodejs.Binary(t), packages)
	if err := os.WriteFile(filepath.Join(dir, "npx"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

// commands returns the commands in the console blocks of a part of a page.
func commands(t *testing.T, part string) (list []string) {
	t.Helper()
	for _, m := range command.FindAllStringSubmatch(part, -1) {
		list = append(list, m[1])
	}
	if len(list) < 3 {
		t.Fatalf("a part of the page has the commands %q", list)
	}
	return list
}

// shell runs a line as a person would and returns what it writes, which must be
// something.
func shell(t *testing.T, dir, line string) string {
	t.Helper()
	var out, talk bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", line)
	cmd.Dir, cmd.Env = dir, clustertest.Environment(dir)
	cmd.Stdout, cmd.Stderr = &out, &talk
	if err := cmd.Run(); err != nil || out.Len() == 0 {
		t.Errorf("$ %s\n%s%s(%v)", line, &out, &talk, err)
	}
	return out.String()
}

// wantFailure runs a line that must exit with code 1 and print want.
func wantFailure(t *testing.T, dir, line, want string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", line)
	cmd.Dir, cmd.Env = dir, clustertest.Environment(dir)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), want) {
		t.Errorf("$ %s\n%s(%v), want exit code 1 and %q", line, out, err, want)
	}
}
