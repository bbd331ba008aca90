package upstream

import "testing"

func TestExcerptEndsBeforeAValueThatItWouldCut(t *testing.T) {
	for _, text := range []string{"declined 4111 1111 1111 1111", "declined 4111111111111111", "declined someone@example.org"} {
		if got := excerpt(text, 22); got != "declined …" {
			t.Errorf("%s: got %q", text, got)
		}
	}
}
