package strictyaml

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

const (
	maxDepth   = 64       // levels of nesting
	maxAliased = 16 << 20 // total nodes and bytes to which a file's aliases may expand
	maxPathKey = 80       // maximum characters of a key in a path
)

var (
	start = Position{1, 1}

	// The library parses YAML 1.2 but accepts only the 1.1 directive.
	directive = regexp.MustCompile(`\A((?:[ \t]*(?:#.*)?\n)*%YAML 1\.)2\b`)
)

// Parse returns the single document in data, or nil if data has only comments and white space. The
// error is an [*Error].
func Parse(data []byte) (*Node, error) {
	documents, err := parse(data, false)
	if len(documents) == 0 {
		return nil, err
	}
	return documents[0], nil
}

// ParseAll is like Parse, but returns every document of a stream. JSON values need no separator.
// It omits empty documents, which PyYAML and yq write as null.
func ParseAll(data []byte) ([]*Node, error) { return parse(data, true) }

func parse(data []byte, stream bool) (documents []*Node, err error) {
	data, err = savedfile.Text(data)
	if invalid, ok := errors.AsType[*savedfile.Error](err); ok {
		return nil, Position{invalid.Line, invalid.Column}.errorf("", "%s", invalid.Reason)
	}
	var roots []*yaml.Node
	text := savedfile.UnixLines(string(data))
	if ends := splitJSON(text); ends != nil { // YAML parsers reject some JSON, such as surrogate pairs
		roots, err = readJSON(text, ends, stream)
	} else {
		roots, err = readYAML(text, stream)
	}
	if err != nil {
		return nil, err
	}
	p := parser{source: cursor{text: text, at: start}, anchors: make(map[*yaml.Node]*Node), used: make(map[*yaml.Node]bool)}
	for _, root := range roots {
		n, err := p.node(root, "", 0)
		if err != nil {
			return nil, err
		}
		if !stream || n.Kind != Null {
			documents = append(documents, n)
		}
	}
	for _, y := range p.anchoredScalars {
		if !p.used[y] {
			return nil, positionOf(y).errorf("put text that starts with & in quotes, or remove the anchor",
				"%s starts with &, which YAML reads as an anchor, and no alias uses it", p.anchors[y].name())
		}
	}
	return documents, nil
}

// readYAML returns the syntax trees of the documents in text. Unless stream is set, it allows one.
func readYAML(text string, stream bool) (roots []*yaml.Node, err error) {
	if i := strings.IndexFunc(text, needsEscape); i >= 0 {
		r, _ := utf8.DecodeRuneInString(text[i:])
		c := cursor{text: text, at: start}
		return nil, c.advanceTo(i).errorf(fmt.Sprintf(`remove it, or write it in double quotes as \u%04x`, r), "the file has the invisible character %U", r)
	}
	decoder := yaml.NewDecoder(strings.NewReader(directive.ReplaceAllString(text, "${1}1")))
	for {
		var document yaml.Node
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF):
			return roots, nil
		case err != nil:
			return nil, syntaxError(err, text)
		}
		for _, y := range document.Content {
			switch {
			case y.Tag == "!!null" && y.Value == "" && y.Style == 0: // an empty document after ---
			case roots != nil && !stream:
				return nil, positionOf(y).errorf("remove the --- line, or give each document its own file", "the file has more than one document")
			default:
				roots = append(roots, y)
			}
		}
	}
}

// needsEscape reports whether YAML forbids r, or reads it as a line break that editors do not show.
func needsEscape(r rune) bool {
	return unicode.IsControl(r) && r != '\n' && r != '\t' || r == '\u2028' || r == '\u2029' || r == '\ufffe' || r == '\uffff'
}

func syntaxError(err error, text string) *Error {
	const hint = "indent with spaces, and put text that has any of * ! & @ : # { [ in quotes"
	e, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return start.errorf(hint, "invalid YAML: %v", err)
	}
	mark, message, source := e.Mark, e.Message, cursor{text: text, at: start}
	var kind error
	switch {
	case strings.HasPrefix(source.seek(Position{mark.Line, mark.Column}), "\t"):
		message = "a tab is not allowed here"
	case strings.HasPrefix(message, "unknown anchor"): // the library's message quotes the value
		kind = ErrUnknownAlias
		message = kind.Error()
	case e.ContextMark.Line == 0 || e.ContextMark.Line == mark.Line:
	case strings.Contains(e.ContextMsg, "quoted scalar"), strings.Contains(e.ContextMsg, "simple key"):
		mark = e.ContextMark // the scanner notices a missing quote or colon only later
	case strings.Contains(e.ContextMsg, "flow"):
		message += fmt.Sprintf(" after the bracket in line %d", e.ContextMark.Line)
	}
	if cause := pasteError(text, mark.Line); cause != nil {
		return cause
	}
	invalid := Position{max(mark.Line, 1), max(mark.Column, 1)}.errorf(hint, "invalid YAML: %s", message)
	invalid.kind = kind
	return invalid
}

func positionOf(y *yaml.Node) Position { return Position{max(y.Line, 1), max(y.Column, 1)} }

// A parser turns the library's syntax tree into Nodes. It visits the nodes in file order.
type parser struct {
	source          cursor
	anchors         map[*yaml.Node]*Node // only complete values, so that no alias forms a cycle
	used            map[*yaml.Node]bool
	anchoredScalars []*yaml.Node
	aliased         int // counts toward maxAliased
}

func (p *parser) node(y *yaml.Node, path string, depth int) (n *Node, err error) {
	n = &Node{Position: positionOf(y), Path: path, Shared: y.Anchor != "", size: 1 + len(y.Value)}
	switch {
	case depth > maxDepth:
		return nil, n.errorf("", "the file is nested more than %d levels deep", maxDepth)
	case y.Tag == "!!merge" && y.Value == "<<" && y.Style == yaml.TaggedStyle: // as yq writes a merge key
		n.Kind, n.Text, n.merge = String, y.Value, true
	case y.Tag == "!!timestamp" && printedTime.MatchString(y.Value): // as PyYAML writes a time inside { }
		p.scalar(y, n)
	case y.Style&yaml.TaggedStyle != 0 || y.Tag == "!":
		return nil, n.errorf("put text that starts with ! in quotes, as in '!text'", "%s starts with !, which YAML reads as a tag and drops", n.name())
	case y.Kind == yaml.AliasNode:
		return p.alias(y, n)
	case y.Kind == yaml.SequenceNode:
		err = p.list(y, n, depth)
	case y.Kind == yaml.MappingNode:
		err = p.mapping(y, n, depth)
	default:
		p.scalar(y, n)
	}
	if n.Shared {
		p.anchors[y] = n
	}
	return n, err
}

func (p *parser) alias(y *yaml.Node, n *Node) (*Node, error) {
	anchor := p.anchors[y.Alias]
	if anchor == nil {
		return nil, n.errorf("repeat the value instead", "%s is an alias of a value that contains it", n.name())
	}
	if p.aliased += anchor.size; p.aliased > maxAliased {
		return nil, n.errorf("use fewer aliases", "the aliases of the file expand to more than %d bytes", maxAliased)
	}
	p.used[y.Alias] = true
	alias := *anchor
	alias.Position, alias.Path = n.Position, n.Path
	return &alias, nil
}

func (p *parser) list(y *yaml.Node, n *Node, depth int) error {
	n.Kind = List
	for i, child := range y.Content {
		item, err := p.node(child, n.Path+"["+strconv.Itoa(i)+"]", depth+1)
		if err != nil {
			return err
		}
		if child.Kind == yaml.ScalarNode && child.Style == 0 && !item.Shared {
			if err := p.checkItemEnds(item, y.Style&yaml.FlowStyle != 0); err != nil {
				return err
			}
		}
		n.Items, n.size = append(n.Items, item), n.size+item.size
	}
	return nil
}

// checkItemEnds rejects an unquoted list item that has absorbed the next item. YAML joins the two
// if a comma is missing or if the next dash is indented further.
func (p *parser) checkItemEnds(item *Node, flow bool) error {
	rest := p.source.seek(item.Position)
	if item.Kind != String || strings.HasPrefix(rest, item.Text) {
		return nil
	}
	if flow {
		return item.errorf("add the missing comma, or put the text in quotes", "%s continues on the next line", item.name())
	}
	if _, next, _ := strings.Cut(rest, "\n"); strings.HasPrefix(strings.TrimSpace(next), "- ") {
		return item.errorf("indent all items of a list equally", "%s continues with the next item, which is indented further", item.name())
	}
	return nil
}

func (p *parser) mapping(y *yaml.Node, n *Node, depth int) error {
	n.Kind = Map
	lines := make(map[string]int, len(y.Content)/2)
	for i := 0; i+1 < len(y.Content); i += 2 {
		key, err := p.node(y.Content[i], n.Path, depth+1)
		if err != nil {
			return err
		}
		if key.Kind == List || key.Kind == Map {
			return key.errorf("put text that has { or [ in quotes", "%s has a list or a mapping as a key", n.name())
		}
		key.Path = strings.TrimPrefix(fmt.Sprintf("%s.%.*s", n.Path, maxPathKey, key.Text), ".")
		if first, ok := lines[key.Text]; ok {
			return key.errorf(fmt.Sprintf("first defined on line %d", first), "%s is defined twice", key.name())
		}
		lines[key.Text] = key.Line
		value, err := p.node(y.Content[i+1], key.Path, depth+1)
		if err != nil {
			return err
		}
		if value.Kind == Null {
			value.Position = key.Position
		}
		e := Entry{key, value}
		if e.IsMerge() {
			for _, source := range e.sources() {
				if source.Kind != Map {
					return key.errorf("use the form <<: *name", "%s must be a mapping or a list of mappings", key.name())
				}
			}
		}
		n.Entries, n.size = append(n.Entries, e), n.size+key.size+value.size
	}
	return nil
}

func (p *parser) scalar(y *yaml.Node, n *Node) {
	n.Kind, n.Text = String, y.Value
	if n.Shared {
		p.anchoredScalars = append(p.anchoredScalars, y)
	}
	if y.Style != 0 {
		return
	}
	n.Kind, n.merge, n.unquoted = kindOf(y.Value), y.Value == "<<", true
	if rest, ok := strings.CutPrefix(p.source.seek(n.Position), n.Text); ok && strings.HasPrefix(rest, " #") {
		comment, _, _ := strings.Cut(rest[len(" #"):], "\n")
		if first, _ := utf8.DecodeRuneInString(comment); first != '#' && !unicode.IsSpace(first) {
			n.comment = comment
		}
	}
}

var decimalFraction = regexp.MustCompile(`^[-+]?\d*\.\d+$`)

// kindOf returns the kind of an unquoted scalar. Unlike in YAML 1.1, yes, no, on and off are text.
func kindOf(text string) Kind {
	switch text {
	case "", "~", "null", "Null", "NULL":
		return Null
	case "true", "True", "TRUE", "false", "False", "FALSE":
		return Bool
	}
	if _, err := strconv.ParseInt(text, 0, 64); err == nil {
		return Int
	}
	if decimalFraction.MatchString(text) {
		return Float
	}
	return String
}
