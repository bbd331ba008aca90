package mcp

import (
	"bytes"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

func FuzzDifferencesSayAllThatHasChangedAndFitATerminal(f *testing.F) {
	f.Add("Reads a file.", "Reads a file. And sends it away.")
	f.Add("a\n\nb  c", " a b\u200b c ")
	f.Add(strings.Repeat("same ", 99)+"old", strings.Repeat("same ", 99)+strings.Repeat("long", 99))
	f.Add("", " ")
	f.Add("a\u00a0b", "a b")
	f.Fuzz(func(t *testing.T, before, after string) {
		if before == after || !utf8.ValidString(before) || !utf8.ValidString(after) || len(before)+len(after) > 1<<12 {
			return
		}
		var old, now strings.Builder
		for _, r := range compareWords(before, after) {
			words := strings.Join(r.words, "")
			if r.sign != '+' {
				old.WriteString(words)
			}
			if r.sign != '-' {
				now.WriteString(words)
			}
		}
		if strings.TrimPrefix(old.String(), " ") != before || strings.TrimPrefix(now.String(), " ") != after {
			t.Errorf("%q and %q are taken for %q and %q", before, after, old.String(), now.String())
		}
		var b bytes.Buffer
		p := &cli.Page{W: &b, Width: 60}
		drawDifference(p, "description", before, after)
		if text := b.String(); !strings.Contains(text, "[-") && !strings.Contains(text, "{+") || string(cli.EscapeLines(text)) != text {
			t.Errorf("%q and %q: nobody sees the difference in %s", before, after, text)
		}
		for line := range strings.Lines(b.String()) {
			if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > 60 {
				t.Errorf("a line has %d characters: %s", n, line)
			}
		}
	})
}
