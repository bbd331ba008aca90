package clientfile

import (
	"fmt"
	"strings"
)

// contextLines is the number of context lines on each side of a change.
const contextLines = 3

// A Line is one line of a diff.
type Line struct {
	Mark byte // '+', '-', ' ', or '@' for the position header
	Text string
}

// Diff returns a single hunk that spans the first to the last changed line, with context. It
// returns nil if nothing changed.
func Diff(before, after []byte) []Line {
	was, is := lines(before), lines(after)
	head := 0
	for head < min(len(was), len(is)) && was[head] == is[head] {
		head++
	}
	tail := 0
	for tail < min(len(was), len(is))-head && was[len(was)-1-tail] == is[len(is)-1-tail] {
		tail++
	}
	if head == len(was) && head == len(is) {
		return nil
	}
	from := max(0, head-contextLines)
	out := []Line{{'@', fmt.Sprintf("line %d", from+1)}}
	out = mark(out, ' ', is[from:head])
	out = mark(out, '-', was[head:len(was)-tail])
	out = mark(out, '+', is[head:len(is)-tail])
	return mark(out, ' ', is[len(is)-tail:min(len(is), len(is)-tail+contextLines)])
}

func mark(out []Line, m byte, texts []string) []Line {
	for _, text := range texts {
		out = append(out, Line{m, text})
	}
	return out
}

func lines(doc []byte) []string {
	if len(doc) == 0 {
		return nil
	}
	return strings.Split(strings.TrimSuffix(string(doc), "\n"), "\n")
}
