package catalog

import (
	"bytes"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// The official clients compile a validator for each outputSchema when they list tools, and one
// failure discards the whole list. Keywords that would cause a failure are removed, at the cost of
// weaker checks on the tool's results.

// forValidators maps keywords to the forms that validators require.
var forValidators = func() map[string]*shape {
	name := &shape{description: "a name", accepts: func(value []byte) bool { return value[0] == '"' && len(value) > 2 }}
	known := map[string]*shape{
		"enum":        {description: "a list of values", accepts: func(value []byte) bool { return value[0] == '[' && string(value) != "[]" }},
		"type":        {description: "a type of JSON Schema", accepts: isType},
		"pattern":     {description: "a regular expression of ECMAScript", accepts: isPattern},
		"uniqueItems": boolean, "nullable": boolean, "format": text, "$ref": text, "$id": name, "$anchor": name,
		"id": {description: "a keyword any more", accepts: func([]byte) bool { return false }},
	}
	for _, name := range []string{
		"minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf", "minLength", "maxLength", "minItems", "maxItems",
		"minProperties", "maxProperties",
	} {
		known[name] = number
	}
	return known
}()

// rejectionReason returns why a keyword would prevent the current outputSchema from compiling, or
// "" if it would not.
func (m *sanitizer) rejectionReason(keyword string, value []byte) string {
	f := forValidators[keyword]
	switch {
	case f == nil:
		return ""
	case !f.accepts(value):
		return "it is not " + f.description
	case keyword == "$id" && m.ids[string(value)]:
		return "another schema has it"
	case keyword == "$id":
		if m.ids == nil {
			m.ids = make(map[string]bool)
		}
		m.ids[string(value)] = true
	case keyword == "$ref" && m.resolved < maxResolved:
		m.resolved += len(m.raw)
		if !resolves(mcp.Field(m.raw, "outputSchema"), value) {
			return "it leads nowhere"
		}
	}
	return ""
}

// isType reports whether value is a JSON Schema type name or a list of them.
func isType(value []byte) bool {
	if value[0] == '[' {
		for element := range strictjson.Elements(value) {
			if element[0] == '[' || !isType(element) {
				return false
			}
		}
		return true
	}
	name, _ := mcp.Text(value)
	return slices.Contains([]string{"string", "number", "integer", "boolean", "null", "object", "array"}, name)
}

// resolves reports whether a reference points to a part of schema. A reference by name is assumed
// to be valid if the schema has any $id or $anchor.
func resolves(schema, quoted []byte) bool {
	ref, _ := mcp.Text(quoted)
	path, ok := strings.CutPrefix(ref, "#")
	if !ok || path != "" && path[0] != '/' {
		return bytes.Contains(schema, []byte(`"$id"`)) || bytes.Contains(schema, []byte(`"$anchor"`))
	}
	for _, step := range strings.Split(path, "/")[1:] {
		step, err := url.PathUnescape(step)
		if err != nil {
			return false
		}
		step = strings.NewReplacer("~1", "/", "~0", "~").Replace(step)
		if schema[0] == '[' {
			schema = elementAt(schema, step)
		} else {
			schema = mcp.Field(schema, step)
		}
		if schema == nil {
			return false
		}
	}
	return true
}

func elementAt(array []byte, index string) []byte {
	at, err := strconv.Atoi(index)
	for element := range strictjson.Elements(array) {
		if at == 0 && err == nil {
			return element
		}
		at--
	}
	return nil
}

// isPattern reports whether value is a valid ECMAScript regular expression in Unicode mode.
// Validators use that mode, which rejects much that other languages accept.
func isPattern(value []byte) bool {
	text, ok := mcp.Text(value)
	if !ok {
		return false
	}
	p := pattern{rest: []rune(text)}
	return p.alternatives() && len(p.rest) == 0 && p.referred <= p.groups
}

// A pattern is a regular expression parser.
type pattern struct {
	rest     []rune
	groups   int // capturing groups seen
	referred int // highest backreference
	depth    int // current group nesting
}

// maxGroups limits group nesting. Deeper patterns are rejected.
const maxGroups = 100

// take consumes c if it is the next character.
func (p *pattern) take(c rune) bool {
	if len(p.rest) == 0 || p.rest[0] != c {
		return false
	}
	p.rest = p.rest[1:]
	return true
}

func (p *pattern) takeText(text string) bool {
	if !strings.HasPrefix(string(p.rest[:min(len(p.rest), len(text))]), text) {
		return false
	}
	p.rest = p.rest[len(text):]
	return true
}

// until consumes the input through the next end and returns the text before it.
func (p *pattern) until(end rune) (inside string, ok bool) {
	at := slices.Index(p.rest, end)
	if at < 0 {
		return "", false
	}
	inside = string(p.rest[:at])
	p.rest = p.rest[at+1:]
	return inside, true
}

// alternatives parses up to the end of the pattern or of the current group.
func (p *pattern) alternatives() bool {
	for len(p.rest) > 0 && p.rest[0] != ')' {
		if p.take('|') {
			continue
		}
		repeatable, ok := p.term()
		if !ok {
			return false
		}
		repeated, ok := p.quantifier()
		if !ok || repeated && !repeatable {
			return false
		}
	}
	return true
}

func (p *pattern) term() (repeatable, ok bool) {
	c := p.rest[0]
	p.rest = p.rest[1:]
	switch c {
	case '^', '$':
		return false, true
	case '*', '+', '?', '{', '}', ']':
		return false, false
	case '[':
		return true, p.class()
	case '\\':
		if p.take('b') || p.take('B') {
			return false, true
		}
		if p.takeText("k<") {
			_, ok := p.until('>')
			return true, ok
		}
		if len(p.rest) > 0 && '1' <= p.rest[0] && p.rest[0] <= '9' {
			number, _ := p.quantity()
			p.referred = max(p.referred, number)
			return true, true
		}
		_, ok := p.escape()
		return true, ok
	case '(':
		return p.group()
	}
	return true, true
}

func (p *pattern) group() (repeatable, ok bool) {
	if p.depth++; p.depth > maxGroups {
		return false, false
	}
	defer func() { p.depth-- }()
	repeatable = true
	switch {
	case !p.take('?'):
		p.groups++
	case p.take(':'):
	case p.take('='), p.take('!'), p.takeText("<="), p.takeText("<!"):
		repeatable = false
	case p.take('<'):
		p.groups++
		if name, ok := p.until('>'); !ok || name == "" {
			return false, false
		}
	default:
		return false, false
	}
	return repeatable, p.alternatives() && p.take(')')
}

// quantifier parses an optional quantifier.
func (p *pattern) quantifier() (found, ok bool) {
	switch {
	case p.take('*'), p.take('+'), p.take('?'):
	case p.take('{'):
		from, ok := p.quantity()
		if !ok {
			return false, false
		}
		if p.take(',') {
			if to, given := p.quantity(); given && to < from {
				return false, false
			}
		}
		if !p.take('}') {
			return false, false
		}
	default:
		return false, true
	}
	p.take('?')
	return true, true
}

// quantity parses a decimal number, saturating if it is too large.
func (p *pattern) quantity() (n int, ok bool) {
	for len(p.rest) > 0 && '0' <= p.rest[0] && p.rest[0] <= '9' {
		n, ok = min(10*n+int(p.rest[0]-'0'), 1<<40), true
		p.rest = p.rest[1:]
	}
	return n, ok
}

// class parses a character class after its opening bracket.
func (p *pattern) class() bool {
	p.take('^')
	for !p.take(']') {
		from, ok := p.classMember()
		if !ok {
			return false
		}
		if len(p.rest) < 2 || p.rest[0] != '-' || p.rest[1] == ']' {
			continue
		}
		p.take('-')
		if to, ok := p.classMember(); !ok || from < 0 || to < from {
			return false
		}
	}
	return true
}

// classMember parses one member of a class. It returns -1 for a set such as \d.
func (p *pattern) classMember() (rune, bool) {
	if len(p.rest) == 0 {
		return 0, false
	}
	c := p.rest[0]
	p.rest = p.rest[1:]
	switch {
	case c != '\\':
		return c, true
	case p.take('-'):
		return '-', true
	case p.take('b'):
		return '\b', true
	}
	return p.escape()
}

// escape parses the text after a backslash. It returns the character, or -1 for a set such as \d.
func (p *pattern) escape() (rune, bool) {
	if len(p.rest) == 0 {
		return 0, false
	}
	c := p.rest[0]
	p.rest = p.rest[1:]
	switch c {
	case 'd', 'D', 's', 'S', 'w', 'W':
		return -1, true
	case 'p', 'P':
		name, ok := "", p.take('{')
		if ok {
			name, ok = p.until('}')
		}
		return -1, ok && name != ""
	case 't', 'n', 'v', 'f', 'r':
		return rune("\t\n\v\f\r"[strings.IndexRune("tnvfr", c)]), true
	case '0':
		return 0, len(p.rest) == 0 || p.rest[0] < '0' || p.rest[0] > '9'
	case 'c':
		ok := len(p.rest) > 0 && 'a' <= p.rest[0]|0x20 && p.rest[0]|0x20 <= 'z'
		if ok {
			c, p.rest = p.rest[0]%32, p.rest[1:]
		}
		return c, ok
	case 'x':
		return p.hexadecimal(2)
	case 'u':
		if p.take('{') {
			digits, _ := p.until('}')
			n, err := strconv.ParseUint(digits, 16, 32)
			return rune(n), err == nil && n <= 0x10ffff
		}
		return p.hexadecimal(4)
	}
	return c, strings.ContainsRune(`^$\.*+?()[]{}|/`, c)
}

func (p *pattern) hexadecimal(digits int) (rune, bool) {
	if len(p.rest) < digits {
		return 0, false
	}
	n, err := strconv.ParseUint(string(p.rest[:digits]), 16, 32)
	p.rest = p.rest[digits:]
	return rune(n), err == nil
}
