package detect

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/net/publicsuffix"
)

func (s *Scan) findEmails(text []byte) {
	for at := 0; ; at++ {
		i := bytes.IndexByte(text[at:], '@')
		if i < 0 {
			return
		}
		at += i
		n, known := domainLength(text[at+1:])
		if n == 0 {
			continue
		}
		start, end := mailboxStart(text, at), at+1+n
		isRemote := string(text[start:at]) == "git" && end+1 < len(text) && (text[end] == ':' || text[end] == '/') && word.at(text, end+1)
		if start == at || isRemote || !known && !s.near(text, start, end, mailWords) {
			continue
		}
		if !s.add(Span{start, end, Email}) {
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
// least two labels, and the last is alphabetic, which excludes versions such as react@18.2.0. known
// is false if the name is more likely to be code, such as the product x@layer.weight.
func domainLength(text []byte) (end int, known bool) {
	for i := 0; ; i++ {
		label := i
		if n := letter.run(text[i:]); i > 0 && n >= 2 && !digit.at(text, i+n) {
			end, known = i+n, known || isTopLevel(text[i:i+n])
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
		return 0, false
	case "automount", "mount", "path", "scope", "service", "slice", "socket", "swap", "target", "timer": // a systemd unit
		return 0, false
	case "com", "net", "org":
		return end, true
	}
	return end, known && !bytes.HasPrefix(text, []byte("self."))
}

// isTopLevel reports whether label is a public top-level domain, or is likely to be a private one.
func isTopLevel(label []byte) bool {
	if len(label) <= 3 {
		return true
	}
	switch name := strings.ToLower(string(label)); name {
	case "corp", "example", "home", "internal", "intra", "intranet", "invalid", "local", "localdomain", "localhost", "private", "test":
		return true
	default:
		_, public := publicsuffix.PublicSuffix("a." + name)
		return public
	}
}

// isAccented reports whether r is a Latin letter outside ASCII. Other scripts are excluded because
// some do not put a space between an address and the surrounding text.
func isAccented(r rune) bool { return r >= utf8.RuneSelf && unicode.Is(unicode.Latin, r) }
