package detect

import (
	"bytes"
	"sort"
)

const (
	esc           = 0x1b
	maxParameters = 48 // bytes in a control sequence
)

func isParameter(c byte) bool { return '0' <= c && c <= ';' || c == '?' }

// followsControl reports whether the letter before offset i ends a terminal's control sequence. Logs
// spell the ESC of a color in many ways, so ESC is not required for ESC[1;32m and ESC[K.
func followsControl(text []byte, i int) bool {
	last, at := text[i-1], i-2
	for at > max(0, i-maxParameters) && isParameter(text[at]) {
		at--
	}
	return text[at] == '[' && (last == 'm' || last == 'K') || (text[at] == '[' || text[at] == '(') && at > 0 && text[at-1] == esc
}

// colorLength returns the length of the color code at the start of text, or 0. It accepts the codes
// that programs send with a color, but no code that conceals text or moves the cursor.
func colorLength(text []byte) int {
	if n := prefixLength(text, []string{"\x1b[K", "\x1b[0K", "\x1b(B"}); n > 0 || !bytes.HasPrefix(text, []byte("\x1b[")) {
		return n
	}
	end := 2
	for end < min(len(text), maxParameters) && isParameter(text[end]) {
		end++
	}
	if end == len(text) || text[end] != 'm' {
		return 0
	}
	extended, operands := false, 0 // as in 38;5;N and 38;2;R;G;B
	for parameter := range bytes.SplitSeq(text[2:end], []byte(";")) {
		switch p := string(bytes.TrimLeft(parameter, "0")); {
		case operands > 0:
			operands--
		case extended && p == "5":
			extended, operands = false, 1
		case extended && p == "2":
			extended, operands = false, 3
		case p == "8", len(p) > 1 && p[:2] == "8:": // conceal
			return 0
		default:
			extended = p == "38" || p == "48" || p == "58"
		}
	}
	return end + 1
}

// A cut is an offset in a text without color codes, and the bytes that were removed up to there.
type cut struct{ at, removed int }

type cuts []cut

// withoutColors returns text without color codes.
func withoutColors(text []byte) (plain []byte, list cuts) {
	done := 0
	for at := 0; ; {
		i := bytes.IndexByte(text[at:], esc)
		if i < 0 {
			break
		}
		at += i
		n := colorLength(text[at:])
		if n > 0 {
			if at == done && list != nil { // adjacent codes need one cut
				list = list[:len(list)-1]
			}
			plain, done = append(plain, text[done:at]...), at+n
			list = append(list, cut{len(plain), done - len(plain)})
		}
		at += max(n, 1)
	}
	return append(plain, text[done:]...), list
}

// restore converts spans to offsets in the text with color codes.
func (list cuts) restore(spans []Span) []Span {
	offset := func(at int) int {
		if n := sort.Search(len(list), func(i int) bool { return list[i].at > at }); n > 0 {
			return at + list[n-1].removed
		}
		return at
	}
	for i, span := range spans {
		spans[i].Start, spans[i].End = offset(span.Start), offset(span.End-1)+1
	}
	return spans
}
