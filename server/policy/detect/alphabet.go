package detect

import "bytes"

// An alphabet is a set of ASCII characters, with one bit for each class in buildClasses.
type alphabet uint32

const (
	digit alphabet = 1 << iota
	lowerAF
	lowerGZ
	upperAF
	upperGZ
	dash
	underscore
	dot
	plus
	slash
	equals
	tilde
	comma
	percent
	backslash
	punctuation

	escape     = percent | backslash
	assignment = punctuation | backslash | equals // between a name and its value
	lower      = lowerAF | lowerGZ
	upper      = upperAF | upperGZ
	letter     = lower | upper
	hex        = digit | lowerAF | upperAF
	alnum      = digit | letter
	word       = alnum | underscore
	base64     = alnum | plus | slash | equals
	base64URL  = word | dash
	dotted     = base64URL | dot
)

// classes maps a byte to its class.
var classes [256]alphabet

func buildClasses() {
	for class, members := range map[alphabet]string{
		digit: "0123456789", lowerAF: "abcdef", lowerGZ: "ghijklmnopqrstuvwxyz", upperAF: "ABCDEF",
		upperGZ: "GHIJKLMNOPQRSTUVWXYZ", dash: "-", underscore: "_", dot: ".", plus: "+", slash: "/",
		equals: "=", tilde: "~", comma: ",", percent: "%", backslash: `\`,
		punctuation: " \t\"':",
	} {
		for _, c := range []byte(members) {
			classes[c] = class
		}
	}
}

// at reports whether text has a character of a at offset i, which can be out of range.
func (a alphabet) at(text []byte, i int) bool {
	return uint(i) < uint(len(text)) && classes[text[i]]&a != 0
}

// run returns the number of leading characters of text that are in a.
func (a alphabet) run(text []byte) int {
	for i, c := range text {
		if classes[c]&a == 0 {
			return i
		}
	}
	return len(text)
}

// has reports whether the n characters at offset i exist and are all in a.
func (a alphabet) has(text []byte, i, n int) bool {
	return i >= 0 && i+n <= len(text) && a.run(text[i:i+n]) == n
}

// startsWord reports whether a word can start at offset i.
func startsWord(text []byte, i int) bool {
	return !alnum.at(text, i-1) || followsEscape(text, i)
}

// followsEscape reports whether an escape sequence of JSON, a URL or a terminal ends at offset i.
// Strings often contain such text, in which \n or %20 separates words.
func followsEscape(text []byte, i int) bool {
	switch {
	case i >= 2 && text[i-2] == '\\':
		return bytes.IndexByte([]byte("bfnrt"), text[i-1]) >= 0
	case i >= 3 && text[i-3] == '%':
		return hex.has(text, i-2, 2)
	case i >= 6 && text[i-6] == '\\' && text[i-5] == 'u':
		return hex.has(text, i-4, 4)
	case i >= 3 && letter.at(text, i-1):
		return followsControl(text, i)
	}
	return false
}
