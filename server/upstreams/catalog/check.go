package catalog

import (
	"bytes"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Legible reports whether the strings in the JSON text are free of characters that models read but
// people cannot see.
func Legible(text []byte) bool {
	_, hidden := hiddenRune(text, false)
	return !hidden
}

func checkName(name string) string {
	switch {
	case name == "":
		return "its name is empty"
	case len(name) > record.MaxItemName:
		return fmt.Sprintf("its name has %d bytes, the limit is %d", len(name), record.MaxItemName)
	}
	before := rune(0)
	for i, r := range name {
		after, _ := utf8.DecodeRuneInString(name[i+utf8.RuneLen(r):])
		joins := (r == joiner || r == nonJoiner) && before >= 0x80 && after >= 0x80 // as in Persian words and emoji sequences
		if !unicode.IsGraphic(r) && !joins && !(r >= 0xe0020 && r <= 0xe007f) || r == utf8.RuneError {
			return fmt.Sprintf("its name has the character U+%04X, which people do not see", r)
		}
		before = r
	}
	return ""
}

// describeInvisible describes the invisible character r for an error message.
func describeInvisible(r rune) string {
	return fmt.Sprintf("the character U+%04X, which people do not see and models do", r)
}

const (
	nonJoiner = 0x200c
	joiner    = 0x200d
)

// hiddenRune searches the strings in valid JSON for a character that models read but people cannot
// see. If data is set, control characters are allowed.
func hiddenRune(raw []byte, data bool) (rune, bool) {
	for {
		begin := bytes.IndexByte(raw, '"')
		if begin < 0 {
			return 0, false
		}
		raw = raw[begin:]
		end, plain := 1, true
		for ; end < len(raw) && raw[end] != '"'; end++ {
			if c := raw[end]; c == '\\' {
				end++
				plain = false
			} else if c >= 0x7f {
				plain = false
			}
		}
		end = min(end+1, len(raw))
		if !plain {
			text, _ := mcp.Text(raw[:end])
			if r, hidden := record.Unseen(text, data); hidden {
				return r, true
			}
		}
		raw = raw[end:]
	}
}

// printable sanitizes text for records, logs and terminals. It redacts secrets, replaces
// unprintable characters and truncates to limit bytes.
func printable(text string, limit int) string {
	var b strings.Builder
	for _, r := range redact.Message(text) {
		if !unicode.IsPrint(r) {
			r = '·'
		}
		if b.Len()+utf8.RuneLen(r) > limit-len("…") {
			b.WriteString("…")
			break
		}
		b.WriteRune(r)
	}
	return b.String()
}
