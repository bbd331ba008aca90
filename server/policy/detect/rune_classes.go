package detect

import (
	"maps"
	"regexp/syntax"
	"slices"
	"unicode"
	"unicode/utf8"
)

// edge is the character before and after a text.
const edge = -1

// contextOf returns the same character for all characters that assertions treat alike.
func contextOf(r rune) rune {
	switch {
	case r == edge, r == '\n':
		return r
	case syntax.IsWordChar(r):
		return 'a'
	default:
		return ' '
	}
}

// blockSize is the number of characters for each element of runeClasses.blocks.
const blockSize = 64

// runeClasses numbers the sets of characters that a program treats alike. No character has class 0, and only edge
// has class 1.
type runeClasses struct {
	samples []rune     // a character of each class
	ofByte  [256]int32 // the classes of ASCII, and otherwise 0

	starts  []rune  // of ranges that are within one class, in order
	ofRange []int32 // their classes
	blocks  []int32 // for each block, a range at or before its first character
}

func newRuneClasses(prog *syntax.Prog) *runeClasses {
	c := &runeClasses{samples: []rune{edge, edge}, starts: rangeStarts(prog)}
	known, signature := make(map[string]int32), make([]byte, len(prog.Inst)+1)
	for i, r := range c.starts[:len(c.starts)-1] {
		clear(signature)
		signature[len(prog.Inst)] = byte(contextOf(r))
		for pc := range prog.Inst {
			if prog.Inst[pc].MatchRune(r) {
				signature[pc] = 1
			}
		}
		class, ok := known[string(signature)]
		if !ok {
			class, c.samples = int32(len(c.samples)), append(c.samples, r)
			known[string(signature)] = class
		}
		if c.ofRange = append(c.ofRange, class); r < utf8.RuneSelf {
			c.ofByte[r] = class
		}
		for rune(len(c.blocks))*blockSize <= r { // these blocks start in this range or in the previous one
			c.blocks = append(c.blocks, int32(max(i-1, 0)))
		}
	}
	return c
}

// rangeStarts returns the characters at which the class can change. The last follows all characters.
func rangeStarts(prog *syntax.Prog) []rune {
	starts := map[rune]bool{unicode.MaxRune + 1: true}
	for r := range rune(utf8.RuneSelf + 1) {
		starts[r] = true
	}
	for _, i := range prog.Inst {
		for n, r := range i.Rune {
			starts[r+rune(n%2)] = true // pairs of a first and a last character
		}
		if len(i.Rune) == 1 { // a single character, which can match in any case
			starts[i.Rune[0]+1] = true
			for r := unicode.SimpleFold(i.Rune[0]); r != i.Rune[0]; r = unicode.SimpleFold(r) {
				starts[r], starts[r+1] = true, true
			}
		}
	}
	return slices.Sorted(maps.Keys(starts))
}

func (c *runeClasses) classOf(r rune) int32 {
	if r == edge {
		return 1
	} else if r < utf8.RuneSelf {
		return c.ofByte[r]
	}
	return c.ofWide(r)
}

// ofWide returns the class of a character outside ASCII.
func (c *runeClasses) ofWide(r rune) int32 {
	i := c.blocks[min(int(uint32(r)/blockSize), len(c.blocks)-1)]
	for c.starts[i+1] <= r {
		i++
	}
	return c.ofRange[i]
}
