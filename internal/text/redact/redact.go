// Package redact removes secrets from listings, logs, traces, errors and audit events. It is the
// only package that decides what counts as a secret. Use [Text], [URL] or [Value], depending on the
// input.
//
// A secret is recognized by its position in a URL, by the name it is assigned to, by a well-known
// token format, or by membership in a set of known [Values]. Any other secret passes through.
// Running time is linear in the size of the input.
package redact

import (
	"cmp"
	"slices"
	"strings"
)

// Mask replaces a secret inside a string or URL.
const Mask = "HIDDEN"

// A span is the byte range of a secret in a string.
type span struct {
	start, end int
	label      string // replaces the secret; "" means Mask
}

// replace returns text with each span replaced by its label. Overlapping spans are merged.
func replace(text string, spans []span) string {
	if len(spans) == 0 {
		return text
	}
	slices.SortStableFunc(spans, func(a, b span) int { return cmp.Or(cmp.Compare(a.start, b.start), cmp.Compare(b.end, a.end)) })
	var out strings.Builder
	done := 0
	for _, s := range spans {
		if s.start >= done && s.start < s.end {
			out.WriteString(text[done:s.start])
			out.WriteString(cmp.Or(s.label, Mask))
			done = s.end
		} else if s.start < done {
			done = max(done, s.end)
		}
	}
	return out.String() + text[done:]
}

// indexAny returns the index of the first of chars in text[from:], or len(text).
func indexAny(text string, from int, chars string) int {
	if i := strings.IndexAny(text[from:], chars); i >= 0 {
		return from + i
	}
	return len(text)
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
func isUpper(c byte) bool { return 'A' <= c && c <= 'Z' }
func isLower(c byte) bool { return 'a' <= c && c <= 'z' }

// isWordByte reports whether c can be part of a name or token.
func isWordByte(c byte) bool { return isLower(c) || isUpper(c) || isDigit(c) || c == '_' || c == '-' }

// wordEnd returns the end of the name or token that begins at text[i].
func wordEnd(text string, i int) int {
	for i < len(text) && isWordByte(text[i]) {
		i++
	}
	return i
}
