package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// warn prints a warning about a long page, which make check repeats in its summary. A failure would reward
// authors for compressing their sentences.
func warn(format string, args ...any) {
	fmt.Printf("WARNING: %s; remove what readers do not need, or move it to docs/reference\n", fmt.Sprintf(format, args...))
}

// TestManualStaysShort warns if the guides and operations pages exceed what an evaluator reads in an evening.
func TestManualStaysShort(t *testing.T) {
	const taskLimit, pageLimit, totalLimit = 800, 1500, 30000
	tasks := []string{"laptop.md", "production.md", "add-server.md", "give-access.md", "diagnose.md"}
	total := 0
	for _, dir := range []string{"../../docs/guides", "../../docs/operations"} {
		pages, err := os.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, page := range pages {
			text, err := os.ReadFile(filepath.Join(dir, page.Name()))
			if err != nil {
				t.Fatal(err)
			}
			words, limit := len(strings.Fields(string(text))), pageLimit
			if slices.Contains(tasks, page.Name()) {
				limit = taskLimit
			}
			if words > limit {
				warn("%s has %d words, and the guideline is %d", page.Name(), words, limit)
			}
			total += words
		}
	}
	if total > totalLimit {
		warn("the manual has %d words, and the guideline is %d", total, totalLimit)
	}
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
			t.Errorf("found %d %s, want 1 to %d; move details to docs/reference", size.got, size.what, size.most)
		} else if size.got > size.most {
			warn("found %d %s, and the guideline is %d", size.got, size.what, size.most)
		}
	}
}

var numberedItem = regexp.MustCompile(`(?m)^\d+\. `)
