package clustertest

import (
	"context"
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Command is one run of the CLI. It cannot reach the default address, at which a developer's own
// node may listen.
type Command struct {
	Home           string // the home and working directory
	Args           []string
	Env            []string  // NAME=VALUE, in addition to Environment(Home)
	Stdin          io.Reader // nil means empty
	Stdout, Stderr io.Writer
}

// Run runs the command to its end and returns its exit code. Unlike Cluster.Run, it waits for no node.
func (cmd Command) Run(ctx context.Context, t *testing.T) (code int) {
	t.Helper()
	code, err := current.RunCLI(ctx, cmd)
	if err != nil {
		t.Fatalf("cannot run mcpraft %q: %v", cmd.Args, err)
	}
	return code
}

// RunCLI runs a command that finds its cluster by itself, or needs none.
func RunCLI(t *testing.T, home string, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	var out, errs Output
	code = Command{Home: home, Args: args, Stdout: &out, Stderr: &errs}.Run(t.Context(), t)
	if report := crashReport(errs.String()); code != 0 && report != "" && !Virtual() { // a panic has the exit code of a usage error
		Violation(t, "mcpraft reported a crash:\n%s", report)
	}
	return out.String(), errs.String(), code
}

// Run runs a command against the cluster, and waits until all running nodes have applied its writes.
// To test a node that is behind, write with Client instead.
func (c *Cluster) Run(args ...string) (stdout, stderr string, code int) {
	c.T.Helper()
	stdout, stderr, code = RunCLI(c.T, c.Dir, append([]string{"--addr", strings.Join(c.AdminAddrs(), ","), "--token", c.Token}, args...)...)
	c.AwaitApplied() // also after a failure, which can follow a write
	return stdout, stderr, code
}

// Must is like Run, but fails the test unless the command succeeds. It returns the trimmed output.
func (c *Cluster) Must(args ...string) string {
	c.T.Helper()
	stdout, stderr, code := c.Run(args...)
	if code != 0 {
		c.T.Fatalf("mcpraft %s: exit %d\n%s%s", strings.Join(args, " "), code, stdout, stderr)
	}
	return strings.TrimSpace(stdout)
}

// RunJSON is like Must, and decodes the JSON output.
func (c *Cluster) RunJSON(into any, args ...string) {
	c.T.Helper()
	c.DecodeRun(into, args, c.Run)
}

// DecodeRun is like RunJSON, with another function in place of Run.
func (c *Cluster) DecodeRun(into any, args []string, run func(...string) (stdout, stderr string, code int)) {
	c.T.Helper()
	stdout, stderr, code := run(append(args, "-o", "json")...)
	if code != 0 {
		c.T.Fatalf("mcpraft %v: exit %d\n%s%s", args, code, stdout, stderr)
	}
	if err := json.Unmarshal([]byte(stdout), into); err != nil {
		c.T.Fatalf("mcpraft %v: %v\n%s", args, err, stdout)
	}
}

// AtBackups is like Run, but retries while the leader is working on the backups.
func (c *Cluster) AtBackups(args ...string) (stdout, stderr string, code int) {
	c.T.Helper()
	Eventually(c.T, "the backups are not in use", func() bool {
		stdout, stderr, code = c.Run(args...)
		return code != fault.Conflict.Exit()
	})
	return stdout, stderr, code
}

// Says runs a command line, and fails the test unless it exits with code and prints all of words. It
// returns the standard output.
func (c *Cluster) Says(code int, line string, words ...string) string {
	c.T.Helper()
	run := c.Run
	if strings.HasPrefix(line, "backup ") || strings.HasPrefix(line, "pitr flush") {
		run = c.AtBackups
	}
	stdout, stderr, got := run(strings.Fields(line)...)
	if got != code || !ContainsAll(stdout+stderr, words...) {
		c.T.Fatalf("mcpraft %s: exit %d, want %d and %q\n%s%s", line, got, code, words, stdout, stderr)
	}
	c.T.Logf("mcpraft %.70s\n%s", line, LastLines(stdout+stderr, 20))
	return stdout
}

// Offline runs a command that needs no node and must succeed. It returns the standard output.
func (c *Cluster) Offline(args ...string) string {
	c.T.Helper()
	stdout, stderr, code := RunCLI(c.T, c.Dir, args...)
	if code != 0 {
		c.T.Fatalf("mcpraft %s: exit %d\n%s%s", strings.Join(args, " "), code, stdout, stderr)
	}
	return stdout
}

// MustAll calls Must for each command line.
func (c *Cluster) MustAll(commands ...string) {
	c.T.Helper()
	for _, command := range commands {
		c.Must(strings.Fields(command)...)
	}
}

// ConfigFlags returns the configuration of node i as the end of a command line.
func (c *Cluster) ConfigFlags(i int) string {
	return " --config " + c.Nodes[i].ConfigFile() + " --set " + strings.Join(c.Settings, " --set ")
}

// Lead makes node i the leader.
func (c *Cluster) Lead(i int) {
	c.T.Helper()
	Eventually(c.T, c.Nodes[i].ID+" leads", func() bool {
		c.Run("cluster", "leader", "transfer", "--to", c.Nodes[i].ID)
		return c.Leader() == i
	})
}
