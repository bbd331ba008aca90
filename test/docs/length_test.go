package docs

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// warn prints a warning about a long page, which make check repeats in its summary. A failure would reward
// authors for compressing their sentences.
func warn(format string, args ...any) {
	fmt.Printf("WARNING: %s; remove what readers do not need, or split a long page by task\n", fmt.Sprintf(format, args...))
}

// readingPath lists the pages that lead from the quick start to production.
var readingPath = []string{
	"docs/quickstart.md", "docs/concepts.md",
	"docs/guides/add-server.md", "docs/guides/give-access.md", "docs/guides/approvals.md", "docs/guides/diagnose.md",
	"docs/operations/plan.md", "docs/operations/production.md", "docs/operations/upgrade.md",
}

// TestManualStaysShort warns if the reading path, a feature page or the hand-written pages for users exceed
// their guidelines.
func TestManualStaysShort(t *testing.T) {
	const pathLimit, pageLimit, totalLimit = 8000, 3000, 92000
	pages := readAll(t, ".md")
	pathWords, totalWords := 0, 0
	for _, name := range readingPath {
		if pages[name] == "" {
			t.Errorf("the reading path has %s, which does not exist", name)
		}
		pathWords += len(strings.Fields(pages[name]))
	}
	for _, name := range slices.Sorted(maps.Keys(pages)) {
		words := len(strings.Fields(pages[name]))
		if isFeaturePage(name) && words > pageLimit {
			warn("%s has %d words, and the guideline is %d", name, words, pageLimit)
		}
		if isHandWrittenForUsers(name) {
			totalWords += words
		}
	}
	if pathWords > pathLimit {
		warn("the reading path has %d words, and the guideline is %d", pathWords, pathLimit)
	}
	if totalWords > totalLimit {
		warn("the hand-written pages for users have %d words, and the guideline is %d", totalWords, totalLimit)
	}
	t.Logf("the reading path has %d words, and the hand-written pages for users have %d", pathWords, totalWords)
}

func isHandWrittenForUsers(name string) bool {
	dirs := []string{"docs", "docs/guides", "docs/operations", "docs/reference", "docs/releases"}
	generated := []string{"docs/reference/cli.md", "docs/reference/configuration.md", "docs/reference/metrics.md"}
	return slices.Contains(dirs, path.Dir(name)) && !slices.Contains(generated, name)
}

// TestFirstPagesStayShort limits the pages that people read before they choose or upgrade mcpraft.
func TestFirstPagesStayShort(t *testing.T) {
	pages := readAll(t, ".md")
	words := func(page string) int { return len(strings.Fields(pages[page])) }
	items := func(page, title string) int {
		_, section, _ := strings.Cut(pages[page], "\n## "+title+"\n")
		section, _, _ = strings.Cut(section, "\n## ")
		if numbered := len(numberedItem.FindAllString(section, -1)); numbered > 0 {
			return numbered
		}
		return strings.Count(section, "\n- ")
	}
	for _, size := range []struct {
		what      string
		got, most int
		strict    bool
	}{
		{"features in README.md", items("README.md", "Features"), 10, true},
		{"words in SECURITY.md", words("SECURITY.md"), 1500, false},
		{"limitations in SECURITY.md", items("SECURITY.md", "Limitations"), 10, true},
		{"bytes in ARCHITECTURE.md", len(pages["ARCHITECTURE.md"]), 16000, false},
		{"links in docs/README.md", len(link.FindAllString(pages["docs/README.md"], -1)), 60, true},
		{"words in the upgrade notes", words("docs/reference/upgrade-notes.md"), 2500, false},
	} {
		if size.got == 0 || size.got > size.most && size.strict {
			t.Errorf("found %d %s, want 1 to %d; move details to another page", size.got, size.what, size.most)
		} else if size.got > size.most {
			warn("found %d %s, and the guideline is %d", size.got, size.what, size.most)
		}
	}
}

var numberedItem = regexp.MustCompile(`(?m)^\d+\. `)
