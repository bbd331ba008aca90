package clustertest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// startDir is the directory of the package under test. Commands in virtual time change the working
// directory.
var startDir, _ = os.Getwd()

// RepoFile returns the absolute path of a file, given its path from the root of the repository.
func RepoFile(parts ...string) string {
	dir := startDir
	for dir != filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			break
		}
		dir = filepath.Dir(dir)
	}
	return filepath.Join(append([]string{dir}, parts...)...)
}

// Environment returns the variables of a program whose files are all below home. It omits the
// variables that select the developer's own cluster.
func Environment(home string) []string {
	return []string{"HOME=" + home, "XDG_CONFIG_HOME=" + home, "XDG_STATE_HOME=" + home, "TMPDIR=" + home, "PATH=" + os.Getenv("PATH"), "GODEBUG=" + os.Getenv("GODEBUG")}
}

// ReadRepoFile returns the text of a file, given its path from the root of the repository.
func ReadRepoFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(RepoFile(path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// PreviousRelease returns the commit of the previous release, which is RELEASE in the Makefile.
func PreviousRelease(t *testing.T) string {
	t.Helper()
	_, rest, found := strings.Cut(ReadRepoFile(t, "Makefile"), "\nRELEASE := ")
	if !found {
		t.Fatal("the Makefile does not set RELEASE")
	}
	commit, _, _ := strings.Cut(rest, "\n")
	return commit
}

// MoveFile renames a file or directory, and creates the new parent directory if necessary.
func MoveFile(t *testing.T, from, to string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(from, to); err != nil {
		t.Fatal(err)
	}
}

// ReplaceFile replaces a file atomically.
func ReplaceFile(t *testing.T, path, text string) {
	t.Helper()
	temporary := filepath.Join(t.TempDir(), "new")
	if err := os.WriteFile(temporary, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	MoveFile(t, temporary, path)
}
