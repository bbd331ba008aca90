package docs

import (
	"os"
	"path/filepath"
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
