package procs

import (
	"net"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// Start starts Binary with home as its home and working directory.
func Start(t *testing.T, name, home string, args ...string) *clustertest.Process {
	t.Helper()
	return StartProgram(t, name, home, Binary, args...)
}

// StartProgram is like Start for any program. On Linux, the kernel kills the program if the test crashes.
func StartProgram(t *testing.T, name, home, path string, args ...string) *clustertest.Process {
	t.Helper()
	p := clustertest.NewProcess(t, name)
	cmd := exec.Command(path, args...)
	cmd.Dir, cmd.Env = home, clustertest.Environment(home)
	cmd.Stdout, cmd.Stderr = p.Output, p.Output
	cmd.SysProcAttr = DieWithParent()
	started := make(chan error)
	go func() { // the cleanup of p waits for it
		// The kernel's signal to an orphan is tied to the thread that started it.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait()
			p.Exit(cmd.ProcessState.ExitCode())
		}
	}()
	if err := <-started; err != nil {
		t.Fatalf("cannot start %s: %v", name, err)
	}
	p.Started(cmd.Process.Pid, func(s syscall.Signal) error { return cmd.Process.Signal(s) })
	return p
}

// AwaitListener waits until a program accepts connections at addr.
func AwaitListener(t *testing.T, addr string) {
	t.Helper()
	clustertest.Eventually(t, "a listener at "+addr, func() bool {
		nc, err := net.Dial("tcp", addr)
		return err == nil && nc.Close() == nil
	})
}

// RunProgram runs a program with the home directory of the nodes, and returns its trimmed output.
func RunProgram(c *clustertest.Cluster, env []string, path string, args ...string) string {
	c.T.Helper()
	cmd := exec.CommandContext(c.T.Context(), path, args...)
	cmd.Env, cmd.Stderr = append(clustertest.Environment(c.Dir), env...), c.T.Output()
	out, err := cmd.Output()
	if err != nil {
		c.T.Fatalf("%s %v: %v\n%s", path, args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// PortOf returns the port of host:port.
func PortOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}
