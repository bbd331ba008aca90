package guardrail

import (
	"bytes"
	"iter"
	"slices"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// largeString is the size in bytes from which the guardrails on one payload share the decoding of a string.
const largeString = 4 << 10

// largeStrings holds the decoded large strings of one text of a payload, and so is proportional to that text. The
// keys are addresses in that text and in the values.
type largeStrings struct {
	values  map[*byte][]byte
	escaped map[*byte][][2]int // by value; nil until escapedTokens needs it
}

// decode returns the value of a string.
func (l *largeStrings) decode(quoted []byte) []byte {
	if l.values == nil {
		l.values, l.escaped = make(map[*byte][]byte), make(map[*byte][][2]int)
	}
	value, known := l.values[&quoted[0]]
	if !known {
		value = strictjson.AppendText(make([]byte, 0, len(quoted)), quoted)
		l.values[&quoted[0]], l.escaped[&value[0]] = value, nil
	}
	return value
}

// escapedTokens yields the ranges of the strings with escapes in the JSON that text contains. l can be nil.
func (l *largeStrings) escapedTokens(text []byte) iter.Seq[[2]int] {
	search := func(yield func([2]int) bool) {
		for from, to := range strictjson.Embedded(text) {
			for start, token := range tokens(text[:to], from) {
				if bytes.IndexByte(token, '\\') >= 0 && !yield([2]int{start, start + len(token)}) {
					return
				}
			}
		}
	}
	if l == nil {
		return search
	}
	list, isLarge := l.escaped[&text[0]]
	if !isLarge {
		return search
	}
	if list == nil {
		list = slices.AppendSeq([][2]int{}, search)
		l.escaped[&text[0]] = list
	}
	return slices.Values(list)
}
