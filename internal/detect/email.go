package detect

import (
	"bytes"
	"unicode"
	"unicode/utf8"
)

func (s *Scan) findEmails(text []byte) {
	for at := 0; ; at++ {
		i := bytes.IndexByte(text[at:], '@')
		if i < 0 {
			return
		}
		at += i
		n := domainLength(text[at+1:])
		if n == 0 {
			continue
		}
		if start := mailboxStart(text, at); start < at && !s.add(Span{start, at + 1 + n, Email}) {
			return
		}
	}
}

// mailboxStart returns the start of the name that ends at offset at, or at if there is no name.
func mailboxStart(text []byte, at int) int {
	start := at
	for i := at; i > 0 && !followsEscape(text, i); {
		r, size := utf8.DecodeLastRune(text[:i])
		i -= size
		if word.at(text, i) || isAccented(r) {
			start = i
		} else if !(dot|dash|plus).at(text, i) && (r != '\'' || !letter.at(text, i-1)) {
			break
		}
	}
	return start
}

// domainLength returns the length of the domain name at the start of text, or 0. A name has at
// least two labels, and the last is alphabetic, which excludes versions such as react@18.2.0.
func domainLength(text []byte) int {
	end := 0
	for i := 0; ; i++ {
		label := i
		if n := letter.run(text[i:]); i > 0 && n >= 2 && !digit.at(text, i+n) {
			end = i + n
		}
		for i < len(text) {
			r, size := utf8.DecodeRune(text[i:])
			if !(alnum|dash).at(text, i) && !isAccented(r) {
				break
			}
			i += size
		}
		if i == label || !dot.at(text, i) {
			break
		}
	}
	switch string(text[bytes.LastIndexByte(text[:end], '.')+1 : end]) {
	case "gif", "jpeg", "jpg", "js", "png", "svg", "webp": // a file, such as logo@2x.png
		return 0
	}
	return end
}

// isAccented reports whether r is a Latin letter outside ASCII. Other scripts are excluded because
// some do not put a space between an address and the surrounding text.
func isAccented(r rune) bool { return r >= utf8.RuneSelf && unicode.Is(unicode.Latin, r) }
