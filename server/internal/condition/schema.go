package condition

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/strictjson"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// maxBranches limits the alternatives and references that are followed for one value.
const maxBranches = 64

var schemaKinds = map[string]kinds{
	"boolean": kindBool, "integer": kindNumber, "number": kindNumber, "string": kindString, "array": kindList, "object": kindObject, "null": kindNull,
}

// A schema holds the types that a tool's inputSchema declares for one value. It parses the schemas of
// members and elements on first use. A nil schema declares nothing, which is also the result for
// keywords that it does not understand.
type schema struct {
	root           []byte
	kinds          kinds
	fractions      bool     // a number need not be an integer
	lists, objects [][]byte // the alternatives that allow an array or an object

	names    map[string]bool // of the properties; nil until first use
	children map[childKey]*schema
}

// newSchema returns the schema of a value that satisfies any of the alternatives.
func newSchema(root []byte, alternatives ...[]byte) *schema {
	s := &schema{root: root}
	for n := 0; len(alternatives) > 0; n++ {
		text := alternatives[0]
		alternatives = alternatives[1:]
		if k := declaredKinds(text); k != 0 {
			s.add(k, text)
		} else if more := s.alternativesOf(text); more != nil && n < maxBranches {
			alternatives = append(alternatives[:len(alternatives):len(alternatives)], more...)
		} else {
			return nil
		}
	}
	if s.kinds == 0 {
		return nil
	}
	return s
}

func declaredKinds(text []byte) (k kinds) {
	names := mcp.Field(text, "type")
	if name, ok := mcp.Text(names); ok {
		return schemaKinds[name]
	}
	for element := range strictjson.Elements(names) {
		name, _ := mcp.Text(element)
		k |= schemaKinds[name]
	}
	return k
}

func (s *schema) add(k kinds, text []byte) {
	s.kinds |= k
	isInteger := func(part []byte) bool { return string(mcp.Field(part, "type")) == `"integer"` }
	s.fractions = s.fractions || bytes.Contains(mcp.Field(text, "type"), []byte("number")) && !slices.ContainsFunc(s.conjunctsOf(text), isInteger)
	if k&kindList != 0 {
		s.lists = append(s.lists, text)
	}
	if k&kindObject != 0 {
		s.objects = append(s.objects, text)
	}
}

// conjunctsOf returns the subschemas of text that all apply to its value.
func (s *schema) conjunctsOf(text []byte) [][]byte {
	list := slices.Collect(strictjson.Elements(mcp.Field(text, "allOf")))
	ref, _ := mcp.Text(mcp.Field(text, "$ref"))
	if pointer, local := strings.CutPrefix(ref, "#/"); local {
		list = append(list, mcp.Field(s.root, strings.Split(pointer, "/")...))
	}
	return list
}

// choicesOf returns the subschemas of text of which at least one applies to its value.
func choicesOf(text []byte) [][]byte {
	return slices.AppendSeq(slices.Collect(strictjson.Elements(mcp.Field(text, "anyOf"))), strictjson.Elements(mcp.Field(text, "oneOf")))
}

// alternativesOf returns the schemas that a schema without a type stands for. A value that satisfies all
// of them also satisfies any.
func (s *schema) alternativesOf(text []byte) [][]byte {
	return append(s.conjunctsOf(text), choicesOf(text)...)
}

// parts returns text and the subschemas that apply to the same value, such as those of allOf.
func (s *schema) parts(text []byte) [][]byte {
	list := [][]byte{text}
	for i := 0; i < len(list) && len(list) < maxBranches; i++ {
		list = append(list, s.alternativesOf(list[i])...)
	}
	return list
}

// element returns the schema of the elements of an array.
func (s *schema) element() *schema {
	if s == nil {
		return nil
	}
	return s.child(childKey{}, s.lists, func(text []byte) []byte {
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
		for _, text := range s.objects {
			for _, part := range s.parts(text) {
				for m := range strictjson.Members(mcp.Field(part, "properties")) {
					property, _ := mcp.Text(m.Name)
					s.names[property] = true
				}
			}
		}
	}
	key := childKey{member: true}
	if listed = s.names[name]; listed {
		key.property = "." + name
	}
	return s.child(key, s.objects, func(text []byte) []byte {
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

// child returns the union of the schemas that pick selects in the branches.
func (s *schema) child(key childKey, branches [][]byte, pick func([]byte) []byte) *schema {
	child, ok := s.children[key]
	if !ok {
		var alternatives [][]byte
		for _, text := range branches {
			alternatives = append(alternatives, s.pickOrAny(text, pick)...)
		}
		if s.children == nil {
			s.children = make(map[childKey]*schema)
		}
		child = newSchema(s.root, alternatives...)
		s.children[key] = child
	}
	return child
}

// pickOrAny is like pickTyped, but returns the nil schema, which allows any value, instead of nothing.
func (s *schema) pickOrAny(text []byte, pick func([]byte) []byte) [][]byte {
	budget := maxBranches
	if list, restricted := s.pickTyped(text, pick, &budget); restricted {
		return list
	}
	return [][]byte{nil}
}

// pickTyped returns the schemas with a type that pick selects in text or its subschemas, and whether they
// restrict every valid value. The list is empty if no value is allowed.
func (s *schema) pickTyped(text []byte, pick func([]byte) []byte, budget *int) (list [][]byte, restricted bool) {
	if *budget--; *budget < 0 {
		return nil, false
	}
	picked := pick(text)
	if declaredKinds(picked) != 0 || s.alternativesOf(picked) != nil {
		return [][]byte{picked}, true
	}
	for _, part := range s.conjunctsOf(text) {
		if list, ok := s.pickTyped(part, pick, budget); ok && list != nil {
			return list, true
		}
	}
	choices := choicesOf(text)
	for _, part := range choices {
		more, ok := s.pickTyped(part, pick, budget)
		if !ok {
			return nil, string(picked) == "false"
		}
		list = append(list, more...)
	}
	return list, choices != nil || string(picked) == "false"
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
