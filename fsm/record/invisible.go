package record

import (
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

// Unseen returns a character in text that a model would read but a person would not see, and
// reports whether it found one. It looks for control characters, directional overrides, tags, and
// the variation selectors and runs of zero-width characters that can encode hidden text. It allows
// legitimate uses: tags in a flag such as Scotland's, a selector in a Japanese name, and balanced
// isolates around embedded text. If data is true, it also allows control characters.
func Unseen(text string, data bool) (rune, bool) {
	r, found := rune(0), false
	safetext.Invisible(text, data, func(_, end int) bool {
		r, _ = utf8.DecodeLastRuneInString(text[:end])
		found = true
		return false
	})
	return r, found
}
