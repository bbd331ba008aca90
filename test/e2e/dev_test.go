package e2e

import (
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

func TestDevRunsNodesThatCanBeKilled(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	path := filepath.Join(home, "ready.json")
	dev := procs.Start(t, "dev", home, "dev", "--nodes", "3", "--ephemeral", "--ready-file", path)
	var r procs.ReadyFile
	clustertest.Eventually(t, "the ready file", func() (ok bool) {
		select {
		case <-dev.Done():
			t.Fatal("dev ended")
		default:
		}
		r, ok = procs.ReadReadyFile(t, path)
		return ok
	})
	if len(r.Nodes) != 3 || len(r.Token) < 32 {
		t.Fatalf("the ready file says %+v", r)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the ready file has mode %v, %v, want 0600: it holds the token", info.Mode(), err)
	}
	dev.Says("Next:", "status:", "new cluster", r.Front+"/portal")
	if strings.Contains(dev.Output.String(), r.Token) {
		t.Error("the token was printed to what is no terminal")
	}
	if strings.Contains(dev.Output.String(), "waiting for an operator") {
		t.Errorf("a cluster that formed without help asked for an operator:\n%s", dev.Output.String())
	}

	for _, args := range [][]string{{"registry", "register", "tool", "search", "--location", "http://10.0.0.5/mcp"}, {"status", "--exit-code"}, {"sessions", "ls"}, {"token", "show"}} {
		if out, talk, code := clustertest.RunCLI(t, home, args...); code != 0 {
			t.Errorf("mcpraft %s = %d\n%s%s", strings.Join(args, " "), code, out, talk)
		}
	}

	var addrs []string
	for _, n := range r.Nodes {
		addrs = append(addrs, n.Admin)
	}
	client, err := adminapi.New(adminapi.Config{Addrs: addrs, Token: r.Token, Timeout: 5 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	old := runNextLines(t, dev, home)
	victim := slices.IndexFunc(r.Nodes, func(n procs.ReadyNode) bool { return n.PID == old })
	if victim < 0 {
		t.Fatalf("the banner has process %d killed, the nodes are %+v", old, r.Nodes)
	}
	clustertest.Eventually(t, "the others read what was written", func() bool {
		e, _, err := client.WhereIs(t.Context(), &adminapi.WhereIsRequest{Type: "tool", Key: "search"})
		return err == nil && e.Location == "http://10.0.0.5/mcp"
	})
	if resp, err := http.Get(r.Front + "/"); err != nil {
		t.Errorf("the front port does not answer after a kill: %v", err)
	} else {
		resp.Body.Close()
	}
	clustertest.Eventually(t, "a new process in the ready file", func() bool {
		r, _ = procs.ReadReadyFile(t, path)
		return r.Nodes[victim].PID != old
	})
	clustertest.Eventually(t, "the cluster is healthy again", func() bool {
		_, _, code := clustertest.RunCLI(t, home, "status", "--exit-code")
		return code == 0
	})

	dev.Stop()
	for _, n := range r.Nodes {
		if syscall.Kill(n.PID, 0) == nil {
			t.Errorf("node %s (pid %d) outlives dev", n.ID, n.PID)
		}
	}
	if _, err := os.Stat(path); !os.IsNotExist(err) {
		t.Errorf("the ready file is still there: %v", err)
	}
	if left, _ := filepath.Glob(filepath.Join(home, "mcpraft-dev-*")); len(left) > 0 {
		t.Errorf("--ephemeral kept %v", left)
	}
}

// runNextLines runs what the banner says to do next, each line as it stands, and
// gives the process that one of them killed.
func runNextLines(t *testing.T, dev *clustertest.Process, home string) (killed int) {
	t.Helper()
	_, rest, _ := strings.Cut(dev.Output.String(), "Next:\n")
	next, _, whole := strings.Cut(rest, "\n\n")
	lines := strings.Split(next, "\n")
	if !whole || len(lines) != 4 {
		t.Fatalf("the banner says to do next:\n%s", rest)
	}
	for _, line := range lines {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", line)
		cmd.Dir, cmd.Env = home, clustertest.Environment(home)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", line, err, out)
		}
		_, _ = fmt.Sscanf(line, "  kill -9 %d", &killed)
	}
	return killed
}

// TestDevGoesOnWhenAPortIsTakenBehindItsBack takes the port of the node between the
// moment in which dev has found it free and that in which the node opens it.
func TestDevGoesOnWhenAPortIsTakenBehindItsBack(t *testing.T) {
	t.Parallel()
	for range 10 { // the node may be faster
		home := t.TempDir()
		dev := procs.Start(t, "dev", home, "dev")
		if l := takeAdminPort(t, filepath.Join(home, "mcpraft", "dev", "dev-1", "node.yaml")); l != nil {
			dev.Says("Next:", "retrying with different ports")
			l.Close()
			return
		}
		dev.Stop()
	}
	t.Fatal("the node was always faster")
}

// takeAdminPort listens where the configuration of a node says that it will, as soon as
// that file is there; nil if the node was faster.
func takeAdminPort(t *testing.T, path string) net.Listener {
	t.Helper()
	tick := time.NewTicker(time.Millisecond) // the node takes some ten of them to start
	defer tick.Stop()
	for begun := time.Now(); time.Since(begun) < clustertest.Timeout; <-tick.C {
		text, err := os.ReadFile(path)
		if err != nil {
			continue
		}
		_, rest, _ := strings.Cut(string(text), `admin: {addr: "`)
		addr, _, whole := strings.Cut(rest, `"`)
		if !whole {
			continue // it is being written
		}
		l, err := net.Listen("tcp", addr)
		if err != nil {
			return nil
		}
		return l
	}
	t.Fatalf("there is no %s", path)
	return nil
}

// zombie reports whether a process has ended and nobody asks how: process 1 of some
// containers does not.
func zombie(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && strings.Contains(string(stat), ") Z ")
}

func TestNodesOfDevDieWithIt(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	path := filepath.Join(home, "ready.json")
	dev := procs.Start(t, "dev", home, "dev", "--ready-file", path)
	var r procs.ReadyFile
	clustertest.Eventually(t, "the ready file", func() (ok bool) {
		r, ok = procs.ReadReadyFile(t, path)
		return ok
	})
	pid := r.Nodes[0].PID
	dev.Kill()
	clustertest.Eventually(t, "the node is gone", func() bool { return syscall.Kill(pid, 0) != nil || zombie(pid) })

	// The data is still there, and nothing of it in the working directory.
	again := procs.Start(t, "dev", home, "dev", "--ready-file", path)
	again.Says("existing cluster")
	err := filepath.WalkDir(home, func(path string, _ fs.DirEntry, err error) error {
		rel, _ := filepath.Rel(home, path)
		if top, _, _ := strings.Cut(rel, string(filepath.Separator)); top != "." && top != "mcpraft" && top != "ready.json" {
			t.Errorf("%s is in the working directory", rel)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}
