// Package safetext escapes untrusted text so that it cannot control a terminal, hide or reorder
// surrounding text, or start a new log line. It does not remove secrets.
package safetext

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Escape returns s with invalid UTF-8 and every unsafe rune written as a Go escape sequence. Unsafe
// runes are the C0 and C1 controls, format characters such as bidirectional overrides, and the line
// and paragraph separators.
func Escape(s string) string { return EscapeExcept(s, "") }

// EscapeExcept is like [Escape] but does not escape the runes in keep.
func EscapeExcept(s, keep string) string {
	if !strings.ContainsFunc(s, isUnsafe) {
		return s
	}
	var b strings.Builder
	for i := 0; i < len(s); {
		r, size := utf8.DecodeRuneInString(s[i:])
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `\x%02x`, s[i])
		case r == utf8.RuneError || !isUnsafe(r) || strings.ContainsRune(keep, r):
			b.WriteRune(r)
		case r < 0x100:
			fmt.Fprintf(&b, `\x%02x`, r)
		case r < 0x10000:
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			fmt.Fprintf(&b, `\U%08x`, r)
		}
		i += size
	}
	return b.String()
}

// JSON returns equivalent JSON in which unsafe runes are written as \u escapes.
func JSON(text []byte) []byte { return escapeJSON(text, isUnsafeInJSON) }

// VisibleJSON is like [JSON], but also escapes variation selectors and fillers. They are harmless to
// a terminal, but can hide text from a person who has to review it.
func VisibleJSON(text []byte) []byte {
	return escapeJSON(text, func(r rune) bool {
		return isUnsafeInJSON(r) || unicode.In(r, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point)
	})
}

func escapeJSON(text []byte, escaped func(rune) bool) []byte {
	if utf8.Valid(text) && !bytes.ContainsFunc(text, escaped) {
		return text
	}
	var b bytes.Buffer
	for _, r := range string(text) {
		switch {
		case !escaped(r):
			b.WriteRune(r)
		case r < 0x10000:
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			high, low := utf16.EncodeRune(r)
			fmt.Fprintf(&b, `\u%04x\u%04x`, high, low)
		}
	}
	return b.Bytes()
}

// A JSONWriter applies [JSON] to each write. Each write must contain complete JSON values.
type JSONWriter struct{ To io.Writer }

func (w JSONWriter) Write(p []byte) (int, error) {
	if _, err := w.To.Write(JSON(p)); err != nil {
		return 0, err
	}
	return len(p), nil
}

func isUnsafeInJSON(r rune) bool { return r != '\n' && r != utf8.RuneError && isUnsafe(r) }

func isUnsafe(r rune) bool {
	return r == utf8.RuneError || unicode.IsControl(r) || unicode.Is(unicode.Cf, r) || r == '\u2028' || r == '\u2029'
}
