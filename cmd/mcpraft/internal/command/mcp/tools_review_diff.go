package mcp

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A part is one string, number or flat list in a definition.
type part struct{ path, text string }

// flattenDefinition flattens a definition into parts, in document order.
func flattenDefinition(path string, value []byte) (list []part) {
	elements := slices.Collect(strictjson.Elements(value))
	plain := !slices.ContainsFunc(elements, func(e []byte) bool { return e[0] == '{' || e[0] == '[' })
	switch {
	case len(value) == 0:
	case value[0] == '{' && string(value) != "{}":
		for m := range strictjson.Members(value) {
			name, _ := mcp.Text(m.Name)
			list = append(list, flattenDefinition(strings.TrimPrefix(path+"."+name, "."), m.Value)...)
		}
	case value[0] == '[' && !plain:
		for i, e := range elements {
			list = append(list, flattenDefinition(fmt.Sprintf("%s[%d]", path, i), e)...)
		}
	case value[0] == '[':
		list = append(list, part{path, strings.Join(cli.Map(elements, cli.PlainText), ", ")})
	default:
		list = append(list, part{path, cli.PlainText(value)})
	}
	return list
}

// A run is a sequence of words in a diff.
type run struct {
	sign  byte // ' ' unchanged, '-' removed, '+' added
	words []string
}

// maxCompared limits the number of word pairs compared. Beyond it, the differing range is shown as
// one removal and one addition.
const maxCompared = 4 << 20

// compareWords returns a word-level diff of two strings. White space belongs to the following word.
func compareWords(before, after string) (runs []run) {
	a, b := wordsOf(before), wordsOf(after)
	add := func(sign byte, words ...string) {
		if len(words) == 0 {
			return
		}
		if last := len(runs) - 1; last >= 0 && runs[last].sign == sign {
			runs[last].words = append(runs[last].words, words...)
			return
		}
		runs = append(runs, run{sign, slices.Clone(words)})
	}
	begin := 0
	for begin < min(len(a), len(b)) && a[begin] == b[begin] {
		begin++
	}
	add(' ', a[:begin]...)
	a, b = a[begin:], b[begin:]
	end := 0
	for end < min(len(a), len(b)) && a[len(a)-1-end] == b[len(b)-1-end] {
		end++
	}
	tail := a[len(a)-end:]
	a, b = a[:len(a)-end], b[:len(b)-end]
	if len(a)*len(b) > maxCompared {
		add('-', a...)
		add('+', b...)
		add(' ', tail...)
		return runs
	}
	common := make([][]int32, len(a)+1) // length of the longest common subsequence of a[i:] and b[j:]
	for i := range common {
		common[i] = make([]int32, len(b)+1)
	}
	for i, v := range slices.Backward(a) {
		for j := len(b) - 1; j >= 0; j-- {
			if common[i][j] = max(common[i+1][j], common[i][j+1]); v == b[j] {
				common[i][j] = common[i+1][j+1] + 1
			}
		}
	}
	i, j := 0, 0
	for i < len(a) && j < len(b) {
		switch {
		case a[i] == b[j]:
			add(' ', a[i])
			i, j = i+1, j+1
		case common[i+1][j] >= common[i][j+1]:
			add('-', a[i])
			i++
		default:
			add('+', b[j])
			j++
		}
	}
	add('-', a[i:]...)
	add('+', b[j:]...)
	add(' ', tail...)
	return runs
}

// blanks are the word separators. Other spaces, such as the no-break space, count as part of a word
// so that they are made visible.
const blanks = " \n\r\t"

func wordsOf(text string) (words []string) {
	if text == "" {
		return nil
	}
	for rest := " " + text; rest != ""; {
		begin := len(rest) - len(strings.TrimLeft(rest, blanks))
		end := strings.IndexAny(rest[begin:], blanks)
		if end < 0 {
			end = len(rest) - begin
		}
		words, rest = append(words, rest[:begin+end]), rest[begin+end:]
	}
	return words
}

// visible replaces the invisible characters in word with Go escape sequences. For a changed word it
// also shows the leading white space, unless that is a single space.
func visible(word string, changed bool) string {
	text := strings.TrimLeft(word, blanks)
	before := word[:len(word)-len(text)]
	if text != "" {
		before = strings.TrimPrefix(before, " ")
	}
	var b strings.Builder
	if changed {
		b.WriteString(strings.NewReplacer(" ", "␣", "\n", `\n`, "\r", `\r`, "\t", `\t`).Replace(before))
	}
	for _, r := range text {
		if r < 0x80 || !unicode.In(r, unicode.Zs, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point) && r != '\u2800' {
			b.WriteString(cli.Escape(string(r)))
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
	}
	return b.String()
}

// shared is the number of context words shown on each side of a change.
const shared = 8

// elideUnchanged elides the words of an unchanged run that are far from any change.
func elideUnchanged(words []string, first, last bool) []string {
	from, to := shared, len(words)-shared
	if first {
		from = 0
	}
	if last {
		to = len(words)
	}
	if to-from <= 1 {
		return words
	}
	return slices.Concat(words[:from], []string{" …"}, words[to:])
}

// drawDifference prints the diff of one part of a definition as [-removed-] {+added+}.
func drawDifference(p *cli.Page, path, before, after string) {
	w := newWrapper(p, path)
	runs := compareWords(before, after)
	for i, r := range runs {
		switch r.sign {
		case '-':
			w.write(cli.Red, "[-", r.words, "-]")
		case '+':
			w.write(cli.Green, "{+", r.words, "+}")
		default:
			w.write("", "", elideUnchanged(r.words, i == 0, i == len(runs)-1), "")
		}
	}
	w.end()
}

// drawText prints one part of a definition in full.
func drawText(p *cli.Page, path, text string) {
	w := newWrapper(p, path)
	w.write("", "", wordsOf(text), "")
	w.end()
}

const (
	wrapped    = 100 // line width when the output is not a terminal
	minWrapped = 40
	indent     = "      "
)

// A wrapper writes a label followed by words wrapped to the terminal width.
type wrapper struct {
	*cli.Page
	width, used int
}

func newWrapper(p *cli.Page, path string) *wrapper {
	w := &wrapper{Page: p, width: wrapped}
	if p.Width > 0 {
		w.width = max(p.Width, minWrapped)
	}
	name := "  " + visible(" "+path, true) + ":"
	fmt.Fprint(p.W, p.Paint(cli.Bold, name))
	w.used = utf8.RuneCountInString(name)
	return w
}

func (w *wrapper) write(c cli.Color, begin string, words []string, end string) {
	for i, word := range words {
		text := visible(word, c != "")
		if i == 0 {
			text = begin + text
		}
		if i == len(words)-1 {
			text += end
		}
		for piece := range slices.Chunk([]rune(text), w.width-len(indent)) { // a word can be longer than a line
			if w.used+1+len(piece) > w.width {
				fmt.Fprint(w.W, "\n"+indent[1:])
				w.used = len(indent) - 1
			}
			w.used += 1 + len(piece)
			fmt.Fprint(w.W, " ")
			if c == "" {
				fmt.Fprint(w.W, string(piece))
			} else {
				fmt.Fprint(w.W, w.Paint(c, string(piece)))
			}
		}
	}
}

func (w *wrapper) end() { fmt.Fprintln(w.W) }
