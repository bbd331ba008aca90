package condition

import (
	"cmp"
	"encoding/json"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/types/ref"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// maxBranches limits the subschemas and references that are followed for one value. A reference counts
// as referenceCost subschemas, because resolving it reads the root.
const (
	maxBranches   = 4096
	referenceCost = 16
)

// These values extend kinds within this file.
const (
	kindFraction = kindOther << 1 // a number that is not an integer
	unrestricted = ^kinds(0)
)

var schemaKinds = map[string]kinds{
	"boolean": kindBool, "integer": kindNumber, "number": kindNumber | kindFraction, "string": kindString, "array": kindList, "object": kindObject, "null": kindNull,
}

// A schema holds the types that a tool's inputSchema declares for one value. It parses the schemas of
// members and elements on first use. A nil schema declares nothing, which is also the result for
// keywords that it does not understand.
type schema struct {
	root      []byte
	term      *term
	kinds     kinds
	fractions bool // a number need not be an integer
	open      bool // an alternative allows any value; kinds holds the types of the other alternatives

	names    map[string]bool           // of the properties
	patterns map[string]*regexp.Regexp // of patternProperties; nil for a syntax that Go lacks
	prefix   int                       // length of the longest tuple
	children map[childKey]*schema
}

// A term is a subschema or a combination of terms. A nil term allows any value.
type term struct {
	text  []byte  // nil for a combination
	parts []*term // of a combination
	union bool    // a value satisfies at least one part, instead of all parts
	kinds kinds
}

// newSchema returns the schema for text, which is a part of root.
func newSchema(root, text []byte) *schema {
	return schemaOf(root, (&termParser{root, maxBranches}).parse(text))
}

func schemaOf(root []byte, t *term) *schema {
	if t == nil || t.kinds == 0 {
		return nil
	}
	s := &schema{root: root, term: t, open: t.kinds == unrestricted}
	s.names, s.patterns, s.children = map[string]bool{}, map[string]*regexp.Regexp{}, map[childKey]*schema{}
	if s.collect(t); !s.open {
		s.kinds = t.kinds
	}
	s.kinds, s.fractions = s.kinds&^kindFraction, s.kinds&kindFraction != 0
	return s
}

func allOf(parts ...*term) *term {
	switch parts = slices.DeleteFunc(parts, func(t *term) bool { return t == nil }); len(parts) {
	case 0:
		return nil
	case 1:
		return parts[0]
	}
	t := &term{parts: parts, kinds: unrestricted}
	for _, part := range parts {
		if t.kinds&part.kinds != 0 || t.kinds == unrestricted || part.kinds == unrestricted {
			t.kinds &= part.kinds
		} else { // servers do not enforce a contradiction, so the first type counts
			t.kinds = cmp.Or(t.kinds, part.kinds)
		}
	}
	return t
}

func anyOf(parts ...*term) *term {
	if cmp.Or(parts...) == nil {
		return nil
	}
	t := &term{parts: parts, union: true}
	for i := range parts {
		parts[i] = cmp.Or(parts[i], &term{kinds: unrestricted})
		t.kinds |= parts[i].kinds
	}
	return t
}

// A termParser builds the term of one value.
type termParser struct {
	root   []byte
	budget int
}

func (p *termParser) parse(text []byte) *term {
	if text == nil || p.budget <= 0 {
		return nil
	}
	if p.budget--; string(text) == "false" {
		return &term{text: text}
	}
	parts := []*term{{text: text, kinds: unrestricted}}
	for m := range strictjson.Members(text) {
		switch name, _ := mcp.Text(m.Name); name {
		case "type":
			parts[0].kinds = cmp.Or(declaredKinds(m.Value), unrestricted)
		case "const":
			parts = append(parts, oneOfValues(mcp.Array([][]byte{m.Value})))
		case "enum":
			parts = append(parts, oneOfValues(m.Value))
		case "then", "else":
			parts = append(parts, anyOf(p.parse(m.Value), nil))
		case "dependentSchemas", "dependencies":
			for dependent := range strictjson.Members(m.Value) {
				parts = append(parts, anyOf(p.parse(dependent.Value), nil))
			}
		case "not":
			if string(strictjson.Compact(m.Value)) == "{}" { // Zod's form of an absent value
				return &term{text: text}
			}
		case "$ref", "$dynamicRef", "$recursiveRef":
			p.budget -= referenceCost
			parts = append(parts, p.parse(p.resolve(m.Value)))
		case "allOf":
			parts = append(parts, p.parseList(m.Value)...)
		case "anyOf", "oneOf":
			parts = append(parts, anyOf(p.parseList(m.Value)...))
		}
	}
	return allOf(parts...)
}

var kindsByFirstByte = map[byte]kinds{'t': kindBool, 'f': kindBool, '"': kindString, '[': kindList, '{': kindObject, 'n': kindNull}

func oneOfValues(list []byte) *term {
	t := new(term)
	for value := range strictjson.Elements(list) {
		t.kinds |= cmp.Or(kindsByFirstByte[value[0]], schemaKinds["number"])
	}
	return t
}

func (p *termParser) parseList(list []byte) (terms []*term) {
	for text := range strictjson.Elements(list) {
		terms = append(terms, p.parse(text))
	}
	return terms
}

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

// resolve returns the target of a reference into the root, or nil.
func (p *termParser) resolve(ref []byte) []byte {
	pointer, _ := mcp.Text(ref)
	if decoded, err := url.PathUnescape(pointer); err == nil {
		pointer = decoded
	}
	id, fragment, _ := strings.Cut(pointer, "#")
	steps := strings.Split(fragment, "/")
	text := named(named(p.root, id), steps[0])
	for _, step := range steps[1:] {
		elements := slices.Collect(strictjson.Elements(text))
		if i, err := strconv.Atoi(step); err == nil && 0 <= i && i < len(elements) {
			text = elements[i]
		} else {
			text = mcp.Field(text, pointerEscapes.Replace(step))
		}
	}
	return text
}

// named returns the subschema with an ID or an anchor: text, a definition or property in it, or nil.
func named(text []byte, name string) []byte {
	if name == "" {
		return text
	}
	for m := range strictjson.Members(text) {
		switch keyword, _ := mcp.Text(m.Name); keyword {
		case "$id", "$anchor", "$dynamicAnchor":
			if own, _ := mcp.Text(m.Value); strings.Trim(own, "#") == name {
				return text
			}
		case "$defs", "definitions", "properties":
			for definition := range strictjson.Members(m.Value) {
				if found := named(definition.Value, name); found != nil {
					return found
				}
			}
		}
	}
	return nil
}

// inner returns the term of a member or an element, for a container that satisfies t. pick selects its
// schema in a subschema.
func (p *termParser) inner(t *term, container kinds, pick func(*termParser, []byte) *term) *term {
	if t.text != nil {
		return pick(p, t.text)
	}
	var parts []*term
	for _, part := range t.parts {
		if part.kinds&container != 0 {
			parts = append(parts, p.inner(part, container, pick))
		}
	}
	if t.union {
		return anyOf(parts...)
	}
	return allOf(parts...)
}

func declaredKinds(names []byte) (k kinds) {
	if name, ok := mcp.Text(names); ok {
		return schemaKinds[name]
	}
	for element := range strictjson.Elements(names) {
		name, _ := mcp.Text(element)
		k |= schemaKinds[name]
	}
	return k
}

// collect adds the types, properties, patterns and tuples that any part of t lists.
func (s *schema) collect(t *term) {
	if t.kinds != unrestricted {
		if s.kinds |= t.kinds; t.kinds&(kindList|kindObject) == 0 {
			return
		}
	}
	for m := range strictjson.Members(mcp.Field(t.text, "properties")) {
		name, _ := mcp.Text(m.Name)
		s.names[name] = true
	}
	for m := range strictjson.Members(mcp.Field(t.text, "patternProperties")) {
		pattern, _ := mcp.Text(m.Name)
		s.patterns[string(m.Name)], _ = regexp.Compile(pattern)
	}
	prefix, _ := tuple(t.text)
	s.prefix = max(s.prefix, len(prefix))
	for _, part := range t.parts {
		s.collect(part)
	}
}

// tuple returns the subschemas of an array's first elements, and the subschema of the other elements.
func tuple(text []byte) (prefix [][]byte, rest []byte) {
	first, rest := mcp.Field(text, "prefixItems"), mcp.Field(text, "items")
	if rest != nil && rest[0] == '[' { // before JSON Schema 2020-12
		first, rest = rest, mcp.Field(text, "additionalItems")
	}
	return slices.Collect(strictjson.Elements(first)), rest
}

// element returns the schema of element i of an array.
func (s *schema) element(i int) *schema {
	if s == nil {
		return nil
	}
	return s.child(childKey{index: min(i, s.prefix)}, kindList, func(p *termParser, text []byte) *term {
		prefix, rest := tuple(text)
		if i < len(prefix) {
			rest = prefix[i]
		}
		return cmp.Or(p.parse(rest), anyOf(p.parse(mcp.Field(text, "unevaluatedItems")), nil))
	})
}

// member returns the schema of a member of an object, and whether the schema has a property with
// exactly that name.
func (s *schema) member(name string, b *budget) (_ *schema, listed bool) {
	if s == nil {
		return nil, false
	}
	var matches []string
	for text, pattern := range s.patterns {
		if pattern != nil && b.elapse(len(name)) == nil && b.match(pattern, name) {
			matches = append(matches, text)
		}
	}
	slices.Sort(matches)
	key := childKey{index: -1, member: strings.Join(matches, "")}
	if listed = s.names[name]; listed {
		key.member = "." + name
	}
	return s.child(key, kindObject, func(p *termParser, text []byte) *term {
		t, others := p.parse(mcp.Field(text, "properties", name)), p.parse(mcp.Field(text, "additionalProperties"))
		for m := range strictjson.Members(mcp.Field(text, "patternProperties")) {
			if slices.Contains(matches, string(m.Name)) {
				t = allOf(t, p.parse(m.Value))
			} else if s.patterns[string(m.Name)] == nil { // it may match
				others = anyOf(others, p.parse(m.Value))
			}
		}
		return cmp.Or(t, others, anyOf(p.parse(mcp.Field(text, "unevaluatedProperties")), nil))
	}), listed
}

type childKey struct {
	index  int    // -1 for a member
	member string // the property, or the patterns that match an additional property
}

// child returns the schema of a member or an element; see termParser.inner.
func (s *schema) child(key childKey, container kinds, pick func(*termParser, []byte) *term) *schema {
	child, ok := s.children[key]
	if !ok {
		child = schemaOf(s.root, (&termParser{s.root, maxBranches}).inner(s.term, container, pick))
		s.children[key] = child
	}
	return child
}

// numeric matches the strings that a lenient parser can read as a number.
var numeric = regexp.MustCompile(`(?i)^[\pZ\pC]*[-+]?(\.?\p{Nd}|(inf|infinity|nan)?[\pZ\pC]*$)`)

// converts reports whether a server could convert a, which has another type, to a type of s.
func (s *schema) converts(a *argument) bool {
	if text, ok := a.Value().(string); ok {
		return s.kinds&kindBool != 0 || s.kinds&kindNumber != 0 && numeric.MatchString(text)
	}
	if list, ok := a.Value().([]ref.Val); ok { // JavaScript reads ["07"] as 7
		return s.kinds&kindNumber != 0 && len(list) <= 1
	}
	return kindOf(a)&(kindBool|kindNumber) != 0 && s.kinds&(kindBool|kindNumber|kindString) != 0
}

// encodes reports whether a string holds an array or object that s allows in its place. The Python
// SDK parses such a string.
func (s *schema) encodes(text string) bool {
	text = strings.TrimSpace(text)
	opens := s.kinds&kindList != 0 && strings.HasPrefix(text, "[") || s.kinds&kindObject != 0 && strings.HasPrefix(text, "{")
	return opens && json.Valid([]byte(pythonNumbers.Replace(text)))
}

// pythonNumbers replaces the numbers that Python accepts in addition to those of JSON.
var pythonNumbers = strings.NewReplacer("NaN", "0", "Infinity", "0")
