package docs

import (
	"regexp"
	"testing"
)

// TestExamplesNameUsersByAddress rejects commands with an ID such as corp#alice. Most providers have opaque
// IDs, so a reader who copies that form would grant or block nobody.
func TestExamplesNameUsersByAddress(t *testing.T) {
	guessedID := regexp.MustCompile(`mcpraft [a-z][^\n\x60]* (?:user:)?corp#[a-z]+(?:[\s\x60]|$)`)
	for name, page := range readAll(t, ".md") {
		for _, example := range guessedID.FindAllString(page, -1) {
			t.Errorf("%s: use an email address in %q", name, example)
		}
	}
}
