package strictjson

import (
	"iter"
	"strings"
	"unicode"
)

// A Member is a name and value of an object. Both alias the object's text.
type Member struct {
	Name  []byte // a quoted JSON string
	Value []byte
	At    int // offset of Value in the text
}

// Members iterates over the members of an object in order. A value that is not an object has no
// members.
//
// The text must have passed [Rules.Valid]. Members only scans for quotes and brackets and does not
// validate. On invalid text it can yield arbitrary parts of the text, but it always terminates and
// never panics.
func Members(object []byte) iter.Seq[Member] {
	return func(yield func(Member) bool) {
		at := skipSpace(object, 0)
		if at == len(object) || object[at] != '{' {
			return
		}
		for at = skipSpace(object, at+1); at < len(object) && object[at] == '"'; {
			nameEnd := min(endOfString(object, at)+1, len(object))
			from := skipSpace(object, skipSpace(object, nameEnd)+1)
			to := endOfValue(object, from)
			if from >= to || !yield(Member{Name: object[at:nameEnd:nameEnd], Value: object[from:to:to], At: from}) {
				return
			}
			at = skipSpace(object, skipSpace(object, to)+1)
		}
	}
}

// Elements is like [Members] for the elements of an array.
func Elements(array []byte) iter.Seq[[]byte] {
	return func(yield func(value []byte) bool) {
		at := skipSpace(array, 0)
		if at == len(array) || array[at] != '[' {
			return
		}
		for at = skipSpace(array, at+1); at < len(array) && array[at] != ']'; {
			to := endOfValue(array, at)
			if to <= at || !yield(array[at:to:to]) {
				return
			}
			at = skipSpace(array, skipSpace(array, to)+1)
		}
	}
}

// FoldName returns a string that is equal for names that a decoder could treat as the same. It
// covers Unicode's simple case folding, which Go's encoding/json uses, and the dotted and dotless i.
func FoldName(name string) string {
	return strings.Map(func(r rune) rune {
		r = unicode.ToLower(unicode.ToUpper(r))
		for r > unicode.MaxASCII && unicode.SimpleFold(r) > r { // a few letters fold to another, but have no capital
			r = unicode.SimpleFold(r)
		}
		return r
	}, name)
}

// skipSpace returns the index of the first byte at or after i that is not white space.
func skipSpace(data []byte, i int) int {
	for i < len(data) && (data[i] == ' ' || data[i] == '\n' || data[i] == '\r' || data[i] == '\t') {
		i++
	}
	return min(i, len(data))
}

// endOfValue returns the index after the value that starts at i.
func endOfValue(data []byte, i int) int {
	if i >= len(data) {
		return len(data)
	}
	switch data[i] {
	case '"':
		return min(endOfString(data, i)+1, len(data))
	case '{', '[':
		return endOfBrackets(data, i)
	default:
		for i < len(data) && !endsLiteral(data[i]) {
			i++
		}
		return i
	}
}

// endsLiteral reports whether c cannot be part of a number, true, false or null.
func endsLiteral(c byte) bool {
	switch c {
	case ',', ']', '}', ' ', '\t', '\r', '\n':
		return true
	default:
		return false
	}
}

// endOfBrackets returns the index after the bracket that closes the bracket at i.
func endOfBrackets(data []byte, i int) int {
	for depth := 0; i < len(data); i++ {
		switch data[i] {
		case '{', '[':
			depth++
		case '}', ']':
			if depth--; depth == 0 {
				return i + 1
			}
		case '"':
			i = endOfString(data, i)
		}
	}
	return len(data)
}
