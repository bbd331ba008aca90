package strictyaml

// This file recognizes what other programs do to a valid file. Helm and PyYAML read YAML 1.1, in
// which on and off are Booleans, and Helm stores every number as a float.

import (
	"fmt"
	"math/big"
	"regexp"
	"strings"
)

// BooleanHint explains a Boolean in a place where the author probably wrote a word.
const BooleanHint = `Helm and PyYAML turn on, off, yes and no into true or false, unless they are quoted`

var (
	printedFloat = regexp.MustCompile(`^-?(?:0|[1-9]\d{0,15})(?:\.\d{1,16})?(?:[eE][-+]?\d\d?)?$`)

	// thousands matches 1.000, which can mean one or a thousand.
	thousands = regexp.MustCompile(`^-?[1-9]\d{0,2}\.\d{3}$`)

	printedTime = regexp.MustCompile(`^(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[-+]\d\d:\d\d))$`)

	fence = regexp.MustCompile("(?m)^(```|~~~)")

	// oddSpace matches a space other than U+0020 in the indentation, or next to a colon or a comma.
	oddSpace = regexp.MustCompile(`(?m)^(?:[ -]*|[^#\n]*?[:,]|[ \w-]*)([^\P{Zs} ])`)
)

// AsInt returns n as an Int if n is a whole number that is written as a float, such as
// 1e+06 or 100.0. It returns other values unchanged, including numbers that a float may have rounded.
func (n *Node) AsInt() *Node {
	if !n.unquoted || !printedFloat.MatchString(n.Text) || thousands.MatchString(n.Text) {
		return n
	}
	value, ok := new(big.Rat).SetString(n.Text)
	if !ok || !value.IsInt() || value.Num().BitLen() > 53 {
		return n
	}
	whole := *n
	whole.Kind, whole.Text = Int, value.Num().String()
	return &whole
}

// AsSwitch returns a Bool as the String on or off, and other values unchanged.
func (n *Node) AsSwitch() *Node {
	if n.Kind != Bool {
		return n
	}
	word := *n
	word.Kind, word.Text = String, "off"
	if strings.EqualFold(n.Text, "true") {
		word.Text = "on"
	}
	return &word
}

// canonicalText returns the text of a size or a time in the notation that its parser accepts.
func (n *Node) canonicalText() string {
	return printedTime.ReplaceAllString(n.AsInt().Text, "${1}T$2")
}

// restoreOn renames the key true of the mapping n to on. It changes the tree, so that the caller's
// checks by key and by path also apply to the value.
func restoreOn(n *Node) error {
	for _, e := range n.merged() {
		if e.Key.Text != "true" {
			continue
		}
		if n.Get("on") != nil {
			return e.Key.errorf(BooleanHint, "%s has both of the keys on and true", n.name())
		}
		old := e.Key.Path
		e.Key.Kind, e.Key.Text, e.Key.Path = String, "on", strings.TrimSuffix(old, "true")+"on"
		for value := range e.Value.All() {
			if rest, ok := strings.CutPrefix(value.Path, old); ok {
				value.Path = e.Key.Path + rest
			}
		}
	}
	return nil
}

// pasteError returns the cause of a syntax error in the given line if the text was copied from a
// web page or a chat, and otherwise nil. The library can notice an odd space one line late.
func pasteError(text string, line int) *Error {
	source := cursor{text: text, at: start}
	if at := fence.FindStringIndex(text); at != nil {
		return source.advanceTo(at[0]).errorf("remove the lines that start with "+text[at[0]:at[1]], "the file has a Markdown code fence")
	}
	rest := source.seek(Position{max(line-1, 1), 1})
	if at := oddSpace.FindStringSubmatchIndex(rest); at != nil {
		if p := source.advanceTo(source.offset + at[2]); p.Line <= line {
			return p.errorf(oddSpaceHint(rest), "invalid YAML: only U+0020 counts as a space")
		}
	}
	return nil
}

// oddSpaceHint returns a hint if text has a character that only looks like a separator.
func oddSpaceHint(text string) string {
	if found := oddSpace.FindStringSubmatch(text); found != nil {
		return fmt.Sprintf("replace the no-break or typographic space (%U) with an ordinary space", []rune(found[1])[0])
	}
	return ""
}
