// Package shell quotes the arguments of commands that appear in messages and hints. A user who
// pastes such a command runs it with exactly those arguments, even if they are untrusted. The
// package does not run commands.
package shell

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Quote returns word quoted as a single POSIX shell word. A word that needs no quotes is unchanged.
//
// The result is always printable. A word with control characters, invisible characters or invalid
// UTF-8 is written as $'...' with octal escapes. A shell that predates that syntax reads the
// escapes literally, but still as one word in which nothing is expanded.
func Quote(word string) string {
	switch {
	case word != "" && word[0] != '=' && !strings.ContainsFunc(word, needsQuotes): // zsh expands =name
		return word
	case utf8.ValidString(word) && !strings.ContainsFunc(word, needsEscape):
		return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	out := []byte("$'")
	for word != "" {
		r, size := utf8.DecodeRuneInString(word)
		// Do not escape a quote as \', which would end the word in an older shell.
		if r == '\'' || r == '\\' || r == utf8.RuneError || needsEscape(r) {
			for _, b := range []byte(word[:size]) {
				out = fmt.Appendf(out, `\%03o`, b)
			}
		} else {
			out = append(out, word[:size]...)
		}
		word = word[size:]
	}
	return string(out) + "'"
}

// Join quotes each word and separates the words with spaces.
func Join(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = Quote(word)
	}
	return strings.Join(quoted, " ")
}

// Operands is like Join, for the positional arguments of a command. It prepends -- if a word would
// be read as a flag, so the command's flags must come before the result.
func Operands(words ...string) string {
	if slices.ContainsFunc(words, func(word string) bool { return strings.HasPrefix(word, "-") }) {
		return "-- " + Join(words...)
	}
	return Join(words...)
}

func needsQuotes(r rune) bool {
	alphanumeric := '0' <= r && r <= '9' || 'A' <= r && r <= 'Z' || 'a' <= r && r <= 'z'
	return !alphanumeric && !strings.ContainsRune("-_./:@%+,=", r)
}

func needsEscape(r rune) bool { return !unicode.IsPrint(r) }
