package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestManualStaysShort limits the guides and operations pages to what an evaluator reads in an evening.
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
				t.Errorf("%s has %d words, want at most %d; move details to docs/reference", page.Name(), words, limit)
			}
			total += words
		}
	}
	if total > totalLimit {
		t.Errorf("the manual has %d words, want at most %d; move details to docs/reference", total, totalLimit)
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
	}{
		{"features in README.md", items("README.md", "Features"), 10},
		{"words in SECURITY.md", words("SECURITY.md"), 1500},
		{"limitations in SECURITY.md", items("SECURITY.md", "Limitations"), 10},
		{"bytes in ARCHITECTURE.md", len(pages["ARCHITECTURE.md"]), 16000},
		{"links in docs/README.md", len(link.FindAllString(pages["docs/README.md"], -1)), 60},
		{"words in the upgrade notes", words("docs/reference/upgrade-notes.md"), 2500},
	} {
		if size.got == 0 || size.got > size.most {
			t.Errorf("found %d %s, want 1 to %d; move details to docs/reference", size.got, size.what, size.most)
		}
	}
}

var numberedItem = regexp.MustCompile(`(?m)^\d+\. `)
