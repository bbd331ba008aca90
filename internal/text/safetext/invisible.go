package safetext

import "unicode/utf8"

const (
	// maxZeroWidth is the maximum number of consecutive zero-width characters. Emoji, joining
	// scripts and pasted text use one or two. Hidden text needs more for each letter.
	maxZeroWidth = 2

	// maxTags is the maximum number of tag letters in a regional flag, such as "gbsct".
	maxTags = 6

	// directionalSize is the size in UTF-8 of every directional formatting character.
	directionalSize = 3

	blackFlag = 0x1f3f4
	cancelTag = 0xe007f
)

// Invisible calls yield, until it returns false, with the byte range of each character that a model
// would read but a person would not see. It looks for control characters, directional overrides,
// tags, and the variation selectors and runs of zero-width characters that can encode hidden text.
// It allows legitimate uses: tags in a flag such as Scotland's, a selector in a Japanese name, and
// balanced isolates around embedded text. If data is true, it also allows control characters.
//
// The ranges can overlap and are not sorted. Each range ends with the character that was rejected.
//
// Record validation uses Invisible, so every node must get the same result. Any change to it must
// follow the rules in docs/format/record.md for allowing a new value in an existing field.
func Invisible[T string | []byte](text T, data bool, yield func(start, end int) bool) {
	var before rune
	var run, runStart int         // consecutive zero-width characters
	var open, outermost, last int // unclosed embeddings, and the offsets of two openers
	for i := 0; i < len(text); {
		if c := text[i]; ' ' <= c && c < 0x7f { // the common case
			before, run = rune(c), 0
			i++
			continue
		}
		r, size := decode(text, i)
		if run++; !isZeroWidth(r) {
			run = 0
		} else if run == 1 {
			runStart = i
		}
		switch {
		case isTag(r) && before == blackFlag && flagTags(text[i:]) > 0:
			size = flagTags(text[i:])
		case isIdeographSelector(r) && isIdeograph(before):
		case isOpener(r):
			if open++; open == 1 {
				outermost = i
			}
			last = i
		case isCloser(r) && open > 0:
			open--
		case r < 0xa0 && data:
		case isHidden(r) && !yield(i, i+size), run > maxZeroWidth && !yield(runStart, i+size):
			return
		}
		before = r
		i += size
	}
	if open == 0 || !yield(last, last+directionalSize) {
		return
	}
	for i := outermost; i < len(text); i++ {
		if r, size := decode(text, i); (isOpener(r) || isCloser(r)) && !yield(i, i+size) {
			return
		}
	}
}

// decode returns the rune at offset i and its size. It does not allocate.
func decode[T string | []byte](text T, i int) (rune, int) {
	return utf8.DecodeRuneInString(string(text[i:min(i+utf8.UTFMax, len(text))]))
}

// flagTags returns the length in bytes of the leading tags in text that turn a black flag into a
// regional flag, or 0 if the tags do not form one.
func flagTags[T string | []byte](text T) int {
	for at, n := 0, 0; at < len(text); n++ {
		r, size := decode(text, at)
		at += size
		letter := r - 0xe0000
		switch {
		case r == cancelTag && n > 2:
			return at
		case n == maxTags, (letter < 'a' || letter > 'z') && (letter < '0' || letter > '9'):
			return 0
		}
	}
	return 0
}

func isTag(r rune) bool { return r >= 0xe0020 && r <= cancelTag }

func isIdeographSelector(r rune) bool { return r >= 0xe0100 && r <= 0xe01ef }

// isIdeograph reports whether r is a CJK ideograph. It uses fixed ranges because the Unicode tables
// change between Go releases.
func isIdeograph(r rune) bool {
	return r >= 0x3400 && r <= 0x9fff || r >= 0xf900 && r <= 0xfaff || r >= 0x20000 && r <= 0x3ffff
}

// isOpener reports whether r starts a directional embedding or isolate. Unlike an override, these
// do not reverse the order of the letters that follow.
func isOpener(r rune) bool { return r == 0x202a || r == 0x202b || r >= 0x2066 && r <= 0x2068 }

func isCloser(r rune) bool { return r == 0x202c || r == 0x2069 }

func isZeroWidth(r rune) bool {
	return r >= 0x200b && r <= 0x200f || r == 0x2060 || r == 0xfeff || r >= 0xfe00 && r <= 0xfe0f
}

func isHidden(r rune) bool {
	switch {
	case r < 0x20:
		return r != '\t' && r != '\n' && r != '\r'
	case r < 0x7f:
		return false
	case r <= 0x9f:
		return !isWindows1252(r)
	case isOpener(r), isCloser(r), r == 0x202d, r == 0x202e: // directional formatting
		return true
	case r >= 0x2061 && r <= 0x2064, r >= 0xfff9 && r <= 0xfffb: // invisible operators, annotations
		return true
	case r >= 0xe0000 && r <= 0xe01ef: // tags and further variation selectors
		return true
	default:
		return false
	}
}

// isWindows1252 reports whether r, a control character above ASCII, appears in legacy text as a
// Windows-1252 letter or symbol, such as an apostrophe. It excludes the controls that make a
// terminal hide the text that follows.
func isWindows1252(r rune) bool {
	switch r {
	case 0x7f, 0x81, 0x8d, 0x8f, 0x90, 0x98, 0x9b, 0x9d, 0x9e, 0x9f:
		return false
	}
	return true
}
