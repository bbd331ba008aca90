package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// kernelVariable makes a copy of the test binary run the guide on a kernel: "ABI NAMESPACES".
const kernelVariable = "E2E_SANDBOX_KERNEL"

// TestSandboxGuideWorksWithoutRoot runs the examples of docs/guides/sandbox.md with the Landlock ABIs
// of Linux 6.1, Linux 6.8 and this machine. Each kernel needs a separate process.
func TestSandboxGuideWorksWithoutRoot(t *testing.T) {
	var abi int
	var namespaces bool
	if _, err := fmt.Sscan(os.Getenv(kernelVariable), &abi, &namespaces); err == nil {
		simulateKernel(t, abi, namespaces)
		if s := confine.Detect(); s.ABI != abi || os.Geteuid() == 0 {
			t.Fatalf("user %d has %+v", os.Geteuid(), s)
		} else if namespaces && s.NamespaceProblem != "" {
			prereq.Missing(t, "%s", s.NamespaceProblem)
		}
		runSandboxGuide(t, abi, namespaces)
		return
	}
	t.Parallel()
	machine := confine.Detect()
	if machine.ABI == 0 {
		prereq.Missing(t, "%s", machine.Problem)
	}
	dir, name := installSandboxGuide(t), t.Name()
	for _, abi := range slices.Compact([]int{2, min(4, machine.ABI), machine.ABI}) {
		for _, namespaces := range []bool{true, false} {
			t.Run(fmt.Sprintf("ABI %d namespaces %t", abi, namespaces), func(t *testing.T) {
				cmd := exec.CommandContext(t.Context(), dir+"/bin/e2e", "-test.v", "-test.timeout=10m", "-test.run=^"+name+"$")
				cmd.Dir = dir
				cmd.Env = []string{"PATH=" + dir + "/bin:/usr/bin:/bin", "MCPRAFT_BINARY=" + dir + "/bin/mcpraft", fmt.Sprintf("%s=%d %t", kernelVariable, abi, namespaces)}
				if os.Geteuid() == 0 {
					cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65532, Gid: 65532}}
				}
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Errorf("%v\n%s", err, out)
				} else if strings.Contains(string(out), "--- SKIP") {
					prereq.Missing(t, "%s", out)
				}
			})
		}
	}
}

// installSandboxGuide returns a directory that every user can read, unlike the repository or TMPDIR. It
// holds the guide, the binaries, and the test's stdio server under the names that the guide uses.
func installSandboxGuide(t *testing.T) string {
	dir, err := os.MkdirTemp("/tmp", "mcpraft-guide-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	self, _ := os.Executable()
	// A shell writes the programs, because a parallel test's child could inherit an open file from this
	// process and so keep it from being executed. With lib, a strict sandbox grants all of bin.
	const script = `mkdir "$1/bin" "$1/lib"
		cp ../../docs/guides/sandbox.md "$1"; cp "$2" "$1/bin/e2e"; cp "$3" "$1/bin/mcpraft"
		printf '#!/bin/sh\nexec %s/bin/e2e %s\n' "$1" "$4" | tee "$1/bin/npx" >"$1/bin/mcp-server-filesystem"
		chmod -R a+rx "$1"`
	if out, err := exec.CommandContext(t.Context(), "sh", "-ec", script, "sh", dir, self, procs.Binary, sandboxServerArg).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return dir
}

// guideBlocks returns the guide's code blocks in one language, of which there must be n.
func guideBlocks(t *testing.T, guide, language string, n int) (blocks []string) {
	for _, match := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(guide, -1) {
		blocks = append(blocks, strings.TrimPrefix(match[1], "upstreams:\n  commands:\n"))
	}
	if len(blocks) != n {
		t.Fatalf("the guide has %d %s examples, and this test checks %d", len(blocks), language, n)
	}
	return blocks
}

func runSandboxGuide(t *testing.T, abi int, namespaces bool) {
	ok := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	listed, unlisted, srv := httptest.NewServer(ok), httptest.NewServer(ok), t.TempDir()
	defer listed.Close()
	defer unlisted.Close()
	text, err := os.ReadFile("sandbox.md")
	if err := errors.Join(err, os.Mkdir(srv+"/docs", 0o700), os.Mkdir(srv+"/out", 0o700), os.WriteFile(srv+"/docs/page", []byte("granted"), 0o600)); err != nil {
		t.Fatal(err)
	}
	guide := strings.NewReplacer("/srv", srv, "api.tracker.example", listed.Listener.Addr().String()).Replace(string(text))
	commands := guideBlocks(t, guide, "sh", 2)

	stdout, stderr, _ := clustertest.RunCLI(t, t.TempDir(), "exec", "--", "sh", "-ec", commands[0]+"mcpraft tools call docs__read target="+srv+"/docs/page")
	if !strings.Contains(stdout, "granted") {
		t.Errorf("%s%s%s", commands[0], stdout, stderr)
	}

	c := clustertest.New(t, "e2e", 1)
	c.WriteCommands(strings.Join(guideBlocks(t, guide, "yaml", 4), "") + "    default: {command: npx}\n")
	c.StartAll()
	add := func(alias string, flags ...string) sandboxClient {
		c.AddCommand(alias, flags...)
		client := connectSandboxed(c, 0, alias, c.Token)
		client.denied("read", filepath.Join(c.Dir, "token"), "permission denied")
		return client
	}
	add("default", "--require-sandbox", "shield")
	files := add("files", "--require-sandbox", "strict")
	files.ok("read", srv+"/docs/page")
	files.ok("write", srv+"/out/file")
	files.denied("write", srv+"/docs/page", "permission denied")
	awaitPrinted(c, strings.TrimPrefix(commands[1], "mcpraft"), "revision")
	awaitPrinted(c, "upstreams logs files", "/dev/shm in sandbox.write")

	if namespaces || abi >= 4 {
		tracker := add("tracker")
		tracker.ok("fetch", listed.URL)
		tracker.denied("fetch", unlisted.URL, "not in sandbox.network")
	} else {
		awaitPrinted(c, "upstreams add tracker --command tracker", "set sandbox.network to none or any")
	}

	if abi >= 6 {
		add("scoped").denied("signal", strconv.Itoa(c.Nodes[0].PID()), "not permitted")
		return
	}
	awaitPrinted(c, "upstreams add scoped --command scoped", "remove sandbox.require_signal_scoping")
	awaitPrinted(c, "upstreams show files", "can signal the node")
	awaitPrinted(c, "doctor", "enforces level strict for command files, but the program can signal the node")
	c.WriteFile("commands.yaml", "default: {command: npx}\n")
	awaitPrinted(c, "status", "enforced on n1 (without signal scoping")
}
