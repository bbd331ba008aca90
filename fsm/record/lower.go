package record

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/rangetable"
)

var unicode15 = rangetable.Assigned("15.0.0")

// Lower returns text in lowercase, by the rules of Unicode 15. Stored keys contain the result, so it must not
// change when a release of Go learns new letters.
func Lower(text string) string {
	return strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII && !unicode.Is(unicode15, r) {
			return r
		}
		return unicode.ToLower(r)
	}, text)
}
