package detect

import (
	"bytes"
	"regexp"
	"regexp/syntax"
	"slices"
	"sync"
	"unicode/utf8"
)

// This file finds the same matches as regexp's FindAllIndex, in two steps. One pass from the end of a text marks
// every offset at which a match starts. A forward automaton then finds the end of the match at each leftmost mark.

const (
	maxTables = 8 << 20 // bytes of table.size for each direction, which the patterns of a Set divide
	maxGroup  = 16      // patterns; the bits of state.matches
	maxShared = 8       // the largest count of a repetition in a pattern that shares a pass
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
}

// groupsOf divides patterns into groups. A pattern with a long repetition is alone, because the states of such
// patterns would multiply.
func groupsOf(patterns []*pattern) (groups []*group) {
	var shared []*pattern
	for _, p := range patterns {
		if hasLongRepetition(p.tree) {
			groups = append(groups, newGroup([]*pattern{p}))
		} else {
			shared = append(shared, p)
		}
	}
	for some := range slices.Chunk(shared, maxGroup) {
		groups = append(groups, newGroup(some))
	}
	return groups
}

func hasLongRepetition(re *syntax.Regexp) bool {
	return re.Op == syntax.OpRepeat && max(re.Min, re.Max) > maxShared || slices.ContainsFunc(re.Sub, hasLongRepetition)
}

// newGroup returns a group whose backward program ends each pattern with a capture that has the pattern's index.
func newGroup(patterns []*pattern) *group {
	return &group{patterns, sync.OnceValue(func() *automaton {
		all := &syntax.Regexp{Op: syntax.OpAlternate}
		for i, p := range patterns {
			tag := &syntax.Regexp{Op: syntax.OpCapture, Cap: i, Sub: []*syntax.Regexp{{Op: syntax.OpEmptyMatch}}}
			all.Sub = append(all.Sub, &syntax.Regexp{Op: syntax.OpConcat, Sub: []*syntax.Regexp{reversed(p.tree), tag}})
		}
		return newAutomaton(all, true, len(patterns)*patterns[0].limit)
	})}
}

// reversed returns an expression without captures that matches the reverse of each match of re. Assertions are
// unchanged.
func reversed(re *syntax.Regexp) *syntax.Regexp {
	if re.Op == syntax.OpCapture {
		return reversed(re.Sub[0])
	}
	out := &syntax.Regexp{Op: re.Op, Flags: re.Flags &^ syntax.NonGreedy, Rune: slices.Clone(re.Rune), Min: re.Min, Max: re.Max}
	if re.Op == syntax.OpLiteral {
		slices.Reverse(out.Rune)
	}
	for _, sub := range slices.Backward(re.Sub) {
		out.Sub = append(out.Sub, reversed(sub))
	}
	return out
}

// findPatterns records the matches of the patterns in g.
func (s *Scan) findPatterns(text []byte, g *group) {
	if !s.spend(len(text)) || !slices.ContainsFunc(g.patterns, func(p *pattern) bool { return bytes.Contains(text, p.prefix) }) {
		return
	}
	marks := pass{text: text}
	marks.run(s, g.backward())
	for i, p := range g.patterns {
		for at := marks.starts[i].next(0); at >= 0 && !s.exceeded(); {
			end := s.matchEnd(text, at, p.forward())
			s.spans, s.matches = append(s.spans, Span{at, end, "pattern"}), s.matches+1
			at = marks.starts[i].next(end)
		}
	}
}

// matchEnd returns the end of the match that starts at the offset at.
func (s *Scan) matchEnd(text []byte, at int, forward *automaton) (end int) {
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
	return end
}
