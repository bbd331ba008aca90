package catalog

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

const aggregateInstructions = "Several MCP servers behind one gateway. The name of a tool or prompt begins with that of its server: SERVER__NAME."

// maxInstructions limits merged instructions, in bytes. A model reads them in every conversation.
const maxInstructions = 16 << 10

// minShare is the smallest useful part of an upstream's instructions, in characters or bytes.
const minShare = 80

// ellipsis ends a part of an upstream's instructions that is not the last.
const ellipsis = " ..."

// A runeSize measures a rune in the unit of a limit.
type runeSize func(rune) int

// instructionRounds lists the lengths at which instructions are cut: by earlier versions of Claude
// Code, by its current version, and by the gateway. JavaScript counts UTF-16 code units.
var instructionRounds = []struct {
	limit int
	size  runeSize
}{{ClientInstructions / 2, utf16.RuneLen}, {ClientInstructions, utf16.RuneLen}, {maxInstructions, utf8.RuneLen}}

// quoted adds a quote marker after every sequence that a model could read as a line break.
var quoted = strings.NewReplacer("\r\n", "\n> ", "\n", "\n> ", "\r", "\n> ", "\u2028", "\n> ", "\u2029", "\n> ")

// A remainder is the part of an upstream's instructions that is not merged yet.
type remainder struct {
	alias, header, text string
}

// Instructions returns a virtual server's own instructions if it has any. Otherwise it merges the
// upstreams' instructions, each quoted under its name so that no upstream can impersonate another.
// The upstreams share the space up to each of instructionRounds equally, and continue in the next.
//
// cut lists the upstreams whose instructions do not end within ClientInstructions, in order of alias.
// The result is computed once, and the caller must not modify it.
func (v *View) Instructions() (text string, cut []string) { return v.instructions() }

func (v *View) mergeInstructions() (text string, cut []string) {
	switch {
	case v.Virtual == nil:
		text = aggregateInstructions
	case v.Virtual.Instructions != "":
		return v.Virtual.Instructions, nil
	}
	var queue []remainder
	for s := range v.Slices() {
		if own := strings.TrimSpace(s.Instructions); own != "" && !s.Empty() {
			queue = append(queue, remainder{s.Alias, "\n\n# " + s.Alias + "\n\n> ", own})
		}
	}
	for _, round := range instructionRounds {
		merged, rest := share(queue, round.limit-round.size.of(text), round.size)
		if round.limit == ClientInstructions {
			for _, r := range rest {
				cut = append(cut, r.alias)
			}
		}
		if len(queue) > 1 || len(rest) == 0 || round.limit == maxInstructions { // a single text needs no parts
			text, queue = text+merged, rest
		}
	}
	slices.Sort(cut)
	return strings.TrimSpace(text), cut
}

// share divides room equally among as many of the first remainders as can have minShare. A short text
// leaves its unused share to the others. The remainders that got nothing come first in rest.
func share(queue []remainder, room int, size runeSize) (merged string, rest []remainder) {
	var order []int
	quotedSize := runeSize(size.quoted)
	reserved := 0
	for i, r := range queue {
		least := min(minShare, quotedSize.of(r.text[:min(len(r.text), minShare*utf8.UTFMax)]))
		if reserved += least; reserved+len(r.header) > room {
			break
		}
		order, room = append(order, i), room-len(r.header)
	}
	sizes, parts := make([]int, len(order)), make([]string, len(order))
	for i := range order {
		sizes[i] = quotedSize.of(queue[i].text)
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(sizes[a], sizes[b]) })
	tails := make([]string, len(order))
	for n, i := range order {
		head := queue[i].text
		if equal := room / (len(order) - n); sizes[i] > equal {
			head, tails[i] = cutText(head, equal-len(ellipsis), size)
			head += ellipsis
		}
		head = quoted.Replace(head)
		parts[i], room = queue[i].header+head, room-size.of(head)
	}
	rest = slices.Clone(queue[len(order):])
	for i, tail := range tails {
		if tail != "" {
			rest = append(rest, remainder{queue[i].alias, "\n\n# " + queue[i].alias + " (continued)\n\n> ", tail})
		}
	}
	return strings.Join(parts, ""), rest
}

// cutText splits text so that head fits into room once it is quoted. It prefers the end of a line, a
// sentence or a word, unless that wastes half of the room.
func cutText(text string, room int, size runeSize) (head, tail string) {
	end := len(text)
	for i, r := range text {
		if room -= size.quoted(r); room < 0 {
			end = i
			break
		}
	}
	if at := max(strings.LastIndex(text[:end], "\n"), strings.LastIndex(text[:end], ". ")); at > end/2 {
		end = at + 1
	} else if at := strings.LastIndexFunc(text[:end], unicode.IsSpace); at > end/2 {
		end = at
	}
	return strings.TrimSpace(text[:end]), strings.TrimSpace(text[end:])
}

func (size runeSize) of(text string) (n int) {
	for _, r := range text {
		n += size(r)
	}
	return n
}

// quoted returns an upper bound of the size of r in quoted text.
func (size runeSize) quoted(r rune) int {
	if r == '\n' || r == '\r' || r == '\u2028' || r == '\u2029' {
		return len("\n> ")
	}
	return size(r)
}
