// Package procs runs the nodes and commands of clustertest as processes on loopback, with real disks. It
// also starts other programs. A suite calls Main from its TestMain.
package procs

import (
	"bytes"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcprafttest"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// Binary is the path of the mcpraft under test.
var Binary string

// Scratch is a directory that all tests of a suite share.
var Scratch string

// parallel is the default number of tests that run at once. Most tests wait for time to pass, such as the
// 10 s for which a node must be stable before it votes.
const parallel = "4"

// linkerFlags replace the CLI's default address with one that refuses every connection. A test's command
// that names no cluster then fails, even in a script, instead of reaching a developer's own node. The
// Makefile builds MCPRAFT_BINARY with the same flags.
const linkerFlags = "-w -X github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli.DefaultAddr=" + UnusableAddr

// UnusableAddr is the default address of Binary.
const UnusableAddr = "127.0.0.1:0"

// Main runs the tests of a suite and exits. It tests the binary that MCPRAFT_BINARY names, or else
// builds one.
func Main(m *testing.M) {
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

func run(m *testing.M) (code int, err error) {
	if err := flag.Set("test.parallel", parallel); err != nil { // the command line overrides it
		return 0, err
	}
	flag.Parse()
	if Scratch, err = os.MkdirTemp("", "mcpraft-e2e-"); err != nil {
		return 0, err
	}
	defer os.RemoveAll(Scratch)
	if Binary = os.Getenv("MCPRAFT_BINARY"); Binary != "" {
		err = checkDefaultAddr()
	} else if flag.Lookup("test.list").Value.String() == "" {
		Binary = filepath.Join(Scratch, "mcpraft")
		err = build(Binary, "cmd/mcpraft", "-ldflags", linkerFlags)
	}
	if err != nil {
		return 0, err
	}
	clustertest.Use(new(processes))
	return m.Run(), nil
}

// BuiltForTests reports whether Main or the Makefile built Binary.
func BuiltForTests() bool {
	named, err := os.Stat(Binary)
	made, madeErr := os.Stat(clustertest.RepoFile("bin/test/mcpraft"))
	return filepath.Dir(Binary) == Scratch || err == nil && madeErr == nil && os.SameFile(named, made)
}

// checkDefaultAddr rejects a Binary that was built without linkerFlags, such as a release, while a
// program listens at the default address.
func checkDefaultAddr() error {
	help, err := exec.Command(Binary, "context", "--help").Output()
	if err != nil {
		return fmt.Errorf("cannot run MCPRAFT_BINARY: %w; set it to the absolute path of mcpraft, or unset it", err)
	}
	if bytes.Contains(help, []byte(UnusableAddr)) {
		return nil
	}
	l, err := net.Listen("tcp", mcprafttest.DefaultAddr())
	if err != nil {
		return fmt.Errorf("cannot test MCPRAFT_BINARY, because its commands could reach the program at %s: %w; stop that program, or unset MCPRAFT_BINARY", mcprafttest.DefaultAddr(), err)
	}
	return l.Close()
}

// Build builds the program in a directory of the repository.
func Build(t *testing.T, output, dir string) {
	t.Helper()
	if err := build(output, dir); err != nil {
		t.Fatal(err)
	}
}

func build(output, dir string, flags ...string) error {
	args := slices.Concat([]string{"build", "-o", output}, flags, []string{clustertest.RepoFile(dir)})
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("cannot build %s: %w\n%s", dir, err, out)
	}
	return nil
}
