package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// All else of a release is tried by test/dist.

func TestVersionsAreSpeltForAllFormats(t *testing.T) {
	for number, want := range map[string]string{
		"1.2.3":                               "1.2.3 ",
		"1.0.0-rc.2":                          "1.0.0 rc2",
		"0.0.0-20261225214227-fc655f26aaaa":   "0.0.0 pre20261225214227",
		"0.9.1-0.20261225214227-fc655f26aaaa": "0.9.1 pre20261225214227",
	} {
		if version, prerelease := packageVersion(number); version+" "+prerelease != want {
			t.Errorf("%s: got %q %q, want %q", number, version, prerelease, want)
		}
	}
}

func TestAFolderWithOtherFilesIsNotCleared(t *testing.T) {
	r := &release{out: t.TempDir()}
	for _, name := range []string{"mcpraft.rb", "notes.txt"} {
		if err := r.write(name, nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.clear(); err == nil || !strings.Contains(err.Error(), "notes.txt") {
		t.Errorf("with a file of somebody's: %v", err)
	}
	if err := os.Remove(filepath.Join(r.out, "notes.txt")); err != nil {
		t.Fatal(err)
	}
	err := r.clear()
	if left, _ := os.ReadDir(r.out); err != nil || len(left) > 0 {
		t.Errorf("with a former release: %v, left are %v", err, left)
	}
}
