package docs

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

var (
	testFunc = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	// testCell matches a package, a test, and the script of an optional subtest.
	testCell = regexp.MustCompile("\\| `([\\w/]+)` `(Test\\w+)(/[\\w/-]+)?` \\|")
)

func TestGuaranteesNameTestsThatExist(t *testing.T) {
	exists := map[string]bool{}
	for name, source := range readAll(t, ".go") {
		if strings.HasSuffix(name, "_test.go") {
			for _, m := range testFunc.FindAllStringSubmatch(source, -1) {
				exists[path.Join(path.Dir(name), m[1])] = true
			}
		}
	}
	page, err := os.ReadFile("guarantees.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rows, found := strings.Cut(string(page), "--- |\n")
	if !found {
		t.Fatal("guarantees.md has no table")
	}
	rows, _, _ = strings.Cut(rows, "\n\n")
	scriptDirs := map[string]string{"fsm": "testdata/scripts"}
	for row := range strings.Lines(rows) {
		switch m := testCell.FindStringSubmatch(row); {
		case m == nil:
			t.Errorf("the row names no package and test: %s", row)
		case !exists[path.Join(m[1], m[2])]:
			t.Errorf("package %s has no %s", m[1], m[2])
		case m[3] != "":
			if _, err := fs.Stat(repo, path.Join(m[1], scriptDirs[m[1]], m[3]+".txt")); err != nil {
				t.Errorf("%s has no such script: %v", m[2], err)
			}
		}
	}
}
