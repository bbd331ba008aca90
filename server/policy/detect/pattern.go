package detect

import (
	"bytes"
	"math"
	"regexp"
	"regexp/syntax"
	"slices"
	"sync"
	"unicode/utf8"
)

// This file finds the same matches as regexp's FindAllIndex, in two steps. One pass from the end of a text marks
// every offset at which a match starts. A forward automaton then finds the end of the match at each leftmost mark.
//
// A gap of fixed length, as in key.{32}\d, can give the backward automaton 2^32 states. If its table keeps growing,
// the pass marks the matches of key.{4,32}\d instead, and the forward automaton rejects the false marks.

const (
	maxTables = 8 << 20 // bytes of table.size for each direction, which the patterns of a Set divide
	maxGroup  = 16      // patterns; the bits of state.matches
	maxShared = 8       // the largest count of a repetition in a pattern that shares a pass

	relaxedMin = 4         // the largest minimum of a repetition in a relaxed pattern
	relaxAt    = 256 << 10 // the table.size from which a pass uses the relaxed pattern
	maxWasted  = 64        // bytes that false marks can read for each byte of text; the exact pass is then faster
)

// A pattern is a regular expression that does not match the empty string.
type pattern struct {
	tree    *syntax.Regexp
	prefix  []byte // of every match; can be empty
	limit   int    // its share of maxTables
	forward func() *automaton
}

func newPattern(re *regexp.Regexp, tree *syntax.Regexp, limit int) *pattern {
	prefix, _ := re.LiteralPrefix()
	return &pattern{tree, []byte(prefix), limit, sync.OnceValue(func() *automaton { return newAutomaton(tree, false, limit) })}
}

// A group holds the patterns that share a backward pass.
type group struct {
	patterns []*pattern
	backward func() *automaton
	relaxed  func() *automaton // nil unless the only pattern has a long repetition
}

// groupsOf divides patterns into groups. A pattern with a long repetition is alone, because the states of such
// patterns would multiply.
func groupsOf(patterns []*pattern) (groups []*group) {
	var shared []*pattern
	for _, p := range patterns {
		if hasLongRepetition(p.tree) {
			alone := []*pattern{p}
			groups = append(groups, &group{alone, backwardOf(alone, math.MaxInt), backwardOf(alone, relaxedMin)})
		} else {
			shared = append(shared, p)
		}
	}
	for some := range slices.Chunk(shared, maxGroup) {
		groups = append(groups, &group{patterns: some, backward: backwardOf(some, math.MaxInt)})
	}
	return groups
}

func hasLongRepetition(re *syntax.Regexp) bool {
	return re.Op == syntax.OpRepeat && max(re.Min, re.Max) > maxShared || slices.ContainsFunc(re.Sub, hasLongRepetition)
}

// backwardOf returns the automaton of the reversed patterns. It ends each with a capture that has the pattern's index.
func backwardOf(patterns []*pattern, maxMin int) func() *automaton {
	return sync.OnceValue(func() *automaton {
		all := &syntax.Regexp{Op: syntax.OpAlternate}
		for i, p := range patterns {
			tag := &syntax.Regexp{Op: syntax.OpCapture, Cap: i, Sub: []*syntax.Regexp{{Op: syntax.OpEmptyMatch}}}
			all.Sub = append(all.Sub, &syntax.Regexp{Op: syntax.OpConcat, Sub: []*syntax.Regexp{reversed(p.tree, maxMin), tag}})
		}
		return newAutomaton(all, true, len(patterns)*patterns[0].limit)
	})
}

// reversed returns an expression without captures that matches the reverse of each match of re. Assertions are
// unchanged. It lowers the minimum of each repetition to maxMin.
func reversed(re *syntax.Regexp, maxMin int) *syntax.Regexp {
	if re.Op == syntax.OpCapture {
		return reversed(re.Sub[0], maxMin)
	}
	out := &syntax.Regexp{Op: re.Op, Flags: re.Flags &^ syntax.NonGreedy, Rune: slices.Clone(re.Rune), Min: min(re.Min, maxMin), Max: re.Max}
	if re.Op == syntax.OpLiteral {
		slices.Reverse(out.Rune)
	}
	for _, sub := range slices.Backward(re.Sub) {
		out.Sub = append(out.Sub, reversed(sub, maxMin))
	}
	return out
}

// findPatterns records the matches of the patterns in g.
func (s *Scan) findPatterns(text []byte, g *group) {
	if !s.spend(len(text)) || !slices.ContainsFunc(g.patterns, func(p *pattern) bool { return bytes.Contains(text, p.prefix) }) {
		return
	}
	if g.relaxed == nil || !s.findMarked(text, g, g.backward(), min(relaxAt, g.backward().limit)) && !s.findMarked(text, g, g.relaxed(), math.MaxInt) {
		s.findMarked(text, g, g.backward(), math.MaxInt)
	}
}

// findMarked records the matches at the offsets that backward marks. It records nothing and returns false if the table
// of backward reaches the size maxTable, or if false marks cost too much.
func (s *Scan) findMarked(text []byte, g *group, backward *automaton, maxTable int) bool {
	marks := pass{text: text, maxTable: maxTable}
	if marks.run(s, backward); marks.outgrown(backward) {
		return false
	}
	spans, matches, wasted := s.spans, s.matches, 0
	for i, p := range g.patterns {
		for at := marks.starts[i].next(0); at >= 0 && !s.exceeded(); {
			end, read := s.matchEnd(text, at, p.forward())
			if end > 0 {
				s.spans, s.matches = append(s.spans, Span{at, end, "pattern"}), s.matches+1
			} else if wasted += read - at; wasted/maxWasted > len(text) {
				s.spans, s.matches = spans, matches
				return false
			}
			at = marks.starts[i].next(max(end, at+1))
		}
	}
	return true
}

// matchEnd returns the end of the match that starts at the offset at, or 0, and the offset up to which it has read.
func (s *Scan) matchEnd(text []byte, at int, forward *automaton) (end, read int) {
	before := rune(edge)
	if at > 0 {
		before, _ = utf8.DecodeLastRune(text[:at])
	}
	for c := forward.start(s, before); s.spend(1); {
		r, size := rune(edge), 0
		if at < len(text) {
			r, size = utf8.DecodeRune(text[at:])
		}
		if state := c.step(r); state != nil {
			if state.matches != 0 {
				end = at
			}
			if state.threads == "" {
				break
			}
		}
		at += size
	}
	return end, at
}
