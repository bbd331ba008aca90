package condition

import (
	"cmp"
	"encoding/json"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/internal/strictjson"
	"github.com/mcpraft/mcpraft/server/mcp"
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

	names    map[string]bool // of the properties; nil until first use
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
	if t == nil || t.kinds == 0 || t.kinds == unrestricted {
		return nil
	}
	return &schema{root: root, term: t, kinds: t.kinds &^ kindFraction, fractions: t.kinds&kindFraction != 0}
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

func anyOf(parts []*term) *term {
	if len(parts) == 0 || slices.Contains(parts, nil) {
		return nil
	}
	t := &term{parts: parts, union: true}
	for _, part := range parts {
		t.kinds |= part.kinds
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
			if string(m.Value) == "null" {
				parts = append(parts, &term{text: m.Value, kinds: kindNull})
			}
		case "not":
			if string(strictjson.Compact(m.Value)) == "{}" { // Zod's form of an absent value
				return &term{text: text}
			}
		case "$ref":
			p.budget -= referenceCost
			parts = append(parts, p.parse(p.resolve(m.Value)))
		case "allOf":
			parts = append(parts, p.parseList(m.Value)...)
		case "anyOf", "oneOf":
			parts = append(parts, anyOf(p.parseList(m.Value)))
		}
	}
	return allOf(parts...)
}

func (p *termParser) parseList(list []byte) (terms []*term) {
	for text := range strictjson.Elements(list) {
		terms = append(terms, p.parse(text))
	}
	return terms
}

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

// resolve returns the target of a reference that is a JSON pointer into the root, or nil.
func (p *termParser) resolve(ref []byte) []byte {
	pointer, _ := mcp.Text(ref)
	if decoded, err := url.PathUnescape(pointer); err == nil {
		pointer = decoded
	}
	steps, text := strings.Split(pointer, "/"), p.root
	if steps[0] != "#" {
		return nil
	}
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

// inner returns the term of a member or an element, for a container that satisfies t. pick selects its
// schema in a subschema.
func (p *termParser) inner(t *term, container kinds, pick func([]byte) []byte) *term {
	if t.text != nil {
		return p.parse(pick(t.text))
	}
	var parts []*term
	for _, part := range t.parts {
		if part.kinds&container != 0 {
			parts = append(parts, p.inner(part, container, pick))
		}
	}
	if t.union {
		return anyOf(parts)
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

// addProperties adds the names of the properties that any part of t lists.
func (t *term) addProperties(names map[string]bool) {
	for m := range strictjson.Members(mcp.Field(t.text, "properties")) {
		name, _ := mcp.Text(m.Name)
		names[name] = true
	}
	for _, part := range t.parts {
		part.addProperties(names)
	}
}

// element returns the schema of the elements of an array.
func (s *schema) element() *schema {
	if s == nil {
		return nil
	}
	return s.child(childKey{}, kindList, func(text []byte) []byte {
		if mcp.Field(text, "prefixItems") != nil {
			return nil
		}
		return mcp.Field(text, "items")
	})
}

// member returns the schema of a member of an object, and whether the schema has a property with
// exactly that name.
func (s *schema) member(name string) (_ *schema, listed bool) {
	if s == nil {
		return nil, false
	}
	if s.names == nil {
		s.names = make(map[string]bool)
		s.term.addProperties(s.names)
	}
	key := childKey{member: true}
	if listed = s.names[name]; listed {
		key.property = "." + name
	}
	return s.child(key, kindObject, func(text []byte) []byte {
		if property := mcp.Field(text, "properties", name); property != nil || mcp.Field(text, "patternProperties") != nil {
			return property
		}
		return mcp.Field(text, "additionalProperties")
	}), listed
}

type childKey struct {
	member   bool
	property string // empty for additional properties
}

// child returns the schema of a member or an element; see termParser.inner.
func (s *schema) child(key childKey, container kinds, pick func([]byte) []byte) *schema {
	child, ok := s.children[key]
	if !ok {
		if s.children == nil {
			s.children = make(map[childKey]*schema)
		}
		child = schemaOf(s.root, (&termParser{s.root, maxBranches}).inner(s.term, container, pick))
		s.children[key] = child
	}
	return child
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
