package strictjson

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"unicode/utf16"
	"unicode/utf8"
)

// Strings make up most of a large message, so they are scanned in words of eight bytes. A mask
// is a word in which the high bit of each byte is the result of a test on that byte.
const (
	ones  = 0x0101010101010101
	lows  = 0x7f7f7f7f7f7f7f7f
	highs = 0x8080808080808080
)

// endOfString returns the index of the quote that ends the string that starts at i, or len(data).
// It does not validate the string.
func endOfString(data []byte, i int) int {
	for i++; ; {
		n := bytes.IndexByte(data[i:], '"')
		if n < 0 {
			return len(data)
		}
		if i += n; !isEscaped(data, i) {
			return i
		}
		i, _ = skipCommonEscapes(data, i+1) // more escaped quotes are likely to follow
	}
}

// isEscaped reports whether an odd number of backslashes precedes i.
func isEscaped(data []byte, i int) bool {
	run := 0
	for run < i && data[i-1-run] == '\\' {
		run++
	}
	return run%2 == 1
}

// skipASCII skips ASCII characters that need no escape.
func skipASCII(data []byte, i int) int {
	for ; i+8 <= len(data); i += 8 {
		w := binary.LittleEndian.Uint64(data[i : i+8])
		// A borrow can set a bit wrongly, but only above a bit that is set correctly.
		if stop := (((w ^ '"'*ones) - ones) | ((w ^ '\\'*ones) - ones) | (w - ' '*ones) | w) & highs; stop != 0 {
			return i + bits.TrailingZeros64(stop)/8
		}
	}
	for i < len(data) && data[i]-' ' < utf8.RuneSelf-' ' && data[i] != '"' && data[i] != '\\' {
		i++
	}
	return i
}

// skipCommonEscapes skips bytes that need no escape, and the escapes \" and \n. JSON inside a
// string has one of these every few bytes, so a branch for each would dominate the cost.
//
// Neither i nor next is inside an escape. It may stop early in the last eight bytes of data. If
// ascii is true, all skipped bytes are ASCII.
func skipCommonEscapes(data []byte, i int) (next int, ascii bool) {
	var seen, carry uint64 // carry marks the first byte if the previous word ended in a backslash
	for ; i+8 <= len(data); i += 8 {
		w := binary.LittleEndian.Uint64(data[i : i+8])
		seen |= w
		low := w & lows // without the high bits, no sum carries into the next byte
		slashes := ^(((low ^ '\\'*ones) + lows) | w) & highs
		notQuote, notN, notControl := (low^'"'*ones)+lows, (low^'n'*ones)+lows, low+(0x80-' ')*ones
		escaped := slashes<<8 | carry
		stop := escaped&(notQuote&notN|w) | highs&^(escaped|notQuote&notControl|w)
		if stop != 0 {
			at := bits.TrailingZeros64(stop)
			return i + at/8 - int(escaped>>at&1), seen&highs == 0
		}
		carry = slashes >> 56
	}
	return i - int(carry>>7), seen&highs == 0
}

// endOfValidString validates the rest of a string from i, which is not inside an escape or a
// character. It returns the index after the closing quote, or -1 if the string is invalid.
func endOfValidString(data []byte, i int) int {
	start, ascii := i, true
	for i < len(data) {
		switch c := data[i]; {
		case c == '"':
			if !ascii && !utf8.Valid(data[start:i]) {
				return -1
			}
			return i + 1
		case c == '\\':
			n := escapeLength(data[i:])
			if n == 0 {
				return -1
			}
			i += n
		case c < ' ':
			return -1
		default:
			next, plain := skipCommonEscapes(data, i+1)
			i, ascii = next, ascii && plain && c < utf8.RuneSelf
		}
	}
	return -1
}

// escapeLength returns the length of the escape at the start of s, or 0 if it is invalid. A
// surrogate pair counts as one escape.
func escapeLength(s []byte) int {
	if len(s) < 2 {
		return 0
	}
	switch s[1] {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		return 2
	}
	switch first := codeUnit(s); {
	case first < 0:
		return 0
	case !utf16.IsSurrogate(first):
		return 6
	case utf16.DecodeRune(first, codeUnit(s[6:])) != utf8.RuneError:
		return 12
	default:
		return 0
	}
}

// codeUnit returns the value of the \uXXXX escape at the start of s. It is negative if s does not
// start with such an escape.
func codeUnit(s []byte) rune {
	if len(s) < 6 || s[0] != '\\' || s[1] != 'u' {
		return -1
	}
	return rune(hexDigits[s[2]])<<12 | rune(hexDigits[s[3]])<<8 | rune(hexDigits[s[4]])<<4 | rune(hexDigits[s[5]])
}

// hexDigits holds the value of each hexadecimal digit, and -1 for all other bytes.
var hexDigits = func() (values [256]int8) {
	for c := range values {
		values[c] = -1
	}
	for v := range int8(16) {
		values["0123456789abcdef"[v]], values["0123456789ABCDEF"[v]] = v, v
	}
	return values
}()
