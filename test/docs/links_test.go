package docs

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// repo is the root of the repository.
var repo = os.DirFS("../..")

// readAll returns the contents of the files with the extension ext, by path. It skips build output,
// test data and hidden directories.
func readAll(t *testing.T, ext string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := fs.WalkDir(repo, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case d.IsDir() && (d.Name()[0] == '.' && name != ".github" ||
			slices.Contains([]string{"node_modules", "testdata"}, d.Name()) ||
			slices.Contains([]string{"bin", "dist", "jepsen/results"}, name)):
			return fs.SkipDir
		case !d.IsDir() && path.Ext(name) == ext:
			text, err := fs.ReadFile(repo, name)
			files[name] = string(text)
			return err
		}
		return nil
	})
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d %s files: %v", len(files), ext, err)
	}
	return files
}

var (
	codeBlock   = regexp.MustCompile("(?ms)^[ \t]*```.*?^[ \t]*```")
	codeSpan    = regexp.MustCompile("`[^`]*`")
	heading     = regexp.MustCompile(`(?m)^#+ (.*)`)
	punctuation = regexp.MustCompile(`[^\pL\pN_\- ]`)
	link        = regexp.MustCompile(`\]\(([^)\s]+)[^)]*\)|(?m)^\[[^\]^]+\]: +(\S+)`)
	docsPath    = regexp.MustCompile(`\bdocs/[\w/.-]+\.md(#[\w-]+)?`)
)

// anchors returns the anchors that GitHub generates for the headings of a page.
func anchors(page string) []string {
	var list []string
	seen := map[string]int{}
	for _, m := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1) {
		anchor := strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")
		if seen[anchor]++; seen[anchor] > 1 {
			anchor = fmt.Sprintf("%s-%d", anchor, seen[anchor]-1)
		}
		list = append(list, anchor)
	}
	return list
}

// targetChecker returns a function that fails the test if a file or its anchor does not exist.
func targetChecker(t *testing.T, pages map[string]string) func(from, file, anchor string) {
	known := map[string][]string{}
	for name, page := range pages {
		known[name] = anchors(page)
	}
	return func(from, file, anchor string) {
		t.Helper()
		if _, err := fs.Stat(repo, file); err != nil {
			t.Errorf("%s refers to %s, which does not exist", from, file)
		} else if list, isPage := known[file]; isPage && anchor != "" && !slices.Contains(list, anchor) {
			t.Errorf("%s refers to %s#%s, but the page has no such heading", from, file, anchor)
		}
	}
}

func TestRelativeLinksResolve(t *testing.T) {
	pages := readAll(t, ".md")
	check := targetChecker(t, pages)
	for name, page := range pages {
		prose := codeSpan.ReplaceAllString(codeBlock.ReplaceAllString(page, ""), "")
		for _, m := range link.FindAllStringSubmatch(prose, -1) {
			switch file, anchor, _ := strings.Cut(m[1]+m[2], "#"); {
			case file == "":
				check(name, name, anchor)
			case !strings.Contains(file, ":"): // not a URL
				check(name, path.Join(path.Dir(name), file), anchor)
			}
		}
	}
}

func TestPagesNamedInGoSourceExist(t *testing.T) {
	check := targetChecker(t, readAll(t, ".md"))
	for name, source := range readAll(t, ".go") {
		for _, target := range docsPath.FindAllString(source, -1) {
			file, anchor, _ := strings.Cut(target, "#")
			check(name, file, anchor)
		}
	}
}

func TestIndexesLinkToEveryPage(t *testing.T) {
	indexes := map[string]string{
		"docs/guides":     "docs",
		"docs/operations": "docs/operations",
		"docs/reference":  "docs/reference",
		"docs/internals":  "docs/internals",
	}
	pages := readAll(t, ".md")
	for name := range pages {
		dir, indexed := indexes[path.Dir(name)]
		index := dir + "/README.md"
		if indexed && name != index && !strings.Contains(pages[index], "]("+strings.TrimPrefix(name, dir+"/")+")") {
			t.Errorf("%s has no link to %s", index, name)
		}
	}
}

func TestSecurityLinksToEveryListOfLimitations(t *testing.T) {
	pages := readAll(t, ".md")
	for name, page := range pages {
		if strings.Contains(page, "\n## Security limitations\n") && !strings.Contains(pages["SECURITY.md"], name+"#security-limitations") {
			t.Errorf("SECURITY.md has no link to the limitations in %s", name)
		}
	}
}
