package procs

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// A Laptop is the home directory of a user with MCP clients.
type Laptop struct {
	T    *testing.T
	Home string
}

func (l Laptop) Write(name, text string) {
	path := filepath.Join(l.Home, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		l.T.Fatal(err)
	}
}

// Run checks the exit code and the output of a command. It ignores the width of white space.
func (l Laptop) Run(want int, line string, words ...string) string {
	l.T.Helper()
	stdout, stderr, code := clustertest.RunCLI(l.T, l.Home, strings.Fields(line)...)
	text := strings.Join(strings.Fields(stdout+stderr), " ")
	if code != want || slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) }) {
		l.T.Fatalf("mcpraft %s = %d, want %d and %q:\n%s%s", line, code, want, words, stdout, stderr)
	}
	return text
}

// SetUp runs setup in the foreground until it prints until.
func (l Laptop) SetUp(until string) *clustertest.Process {
	p := Start(l.T, "setup", l.Home, "setup", "--foreground", "--yes")
	p.Says(until)
	return p
}

func (l Laptop) Read(name string) string {
	text, err := os.ReadFile(filepath.Join(l.Home, name))
	if err != nil {
		l.T.Fatal(err)
	}
	return string(text)
}

// Lacks fails the test if text contains word.
func (l Laptop) Lacks(text, word string) {
	l.T.Helper()
	if strings.Contains(text, word) {
		l.T.Errorf("found %q in:\n%s", word, text)
	}
}

// LaptopWithSource runs mcpraft setup, and redirects the predefined source.
func LaptopWithSource(t *testing.T, source string) Laptop {
	l := Laptop{t, t.TempDir()}
	node := l.SetUp("press Ctrl-C")
	t.Cleanup(node.Stop)
	l.Run(0, "sources put official --url "+source)
	return l
}
