package toolschema

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A Schema is a JSON Schema or subschema. It is interpreted only as far as needed to convert,
// describe and generate values. Full validation is left to the server.
type Schema struct {
	Raw  []byte
	root *Root
}

// A Root is the state shared by all subschemas that apply to one value.
type Root struct {
	raw   []byte // the whole schema, for resolving references
	steps int    // subschemas visited so far
}

// maxSchemaSteps stops the traversal of an infinitely recursive schema.
const maxSchemaSteps = 10_000

// New returns the Schema for a root schema, such as a tool's input schema.
func New(raw []byte) Schema { return Schema{raw, &Root{raw: raw}} }

// part returns a subschema of s and counts it against maxSchemaSteps.
func (s Schema) part(raw []byte) Schema {
	s.root.steps++
	if s.root.steps > maxSchemaSteps {
		raw = nil
	}
	return Schema{raw, s.root}
}

// Member returns the schema of a value nested in s, with a new step count.
func (s Schema) Member(raw []byte) Schema {
	return Schema{raw, &Root{raw: s.root.raw}}
}

// Field returns the JSON value of the named keyword, or nil.
func (s Schema) Field(name string) []byte { return mcp.Field(s.Raw, name) }

// parts returns the subschemas in an array keyword such as anyOf.
func (s Schema) parts(name string) (list []Schema) {
	for raw := range strictjson.Elements(s.Field(name)) {
		list = append(list, s.part(raw))
	}
	return list
}

// referred resolves the local $ref of s.
func (s Schema) referred() (Schema, bool) {
	pointer, here := strings.CutPrefix(cli.JSONString(s.Raw, "$ref"), "#")
	if !here || pointer != "" && pointer[0] != '/' {
		return Schema{}, false
	}
	if plain, err := url.PathUnescape(pointer); err == nil {
		pointer = plain
	}
	to := s.root.raw
	if pointer != "" {
		for name := range strings.SplitSeq(pointer[1:], "/") {
			to = inside(to, strings.ReplaceAll(strings.ReplaceAll(name, "~1", "/"), "~0", "~"))
		}
	}
	return s.part(to), to != nil
}

// inside follows one step of a JSON pointer. It returns nil if there is no such element.
func inside(value []byte, name string) []byte {
	elements := slices.Collect(strictjson.Elements(value))
	if i, err := strconv.ParseUint(name, 10, 31); err == nil && int(i) < len(elements) {
		return elements[i]
	}
	return mcp.Field(value, name)
}

// All returns the schemas that a value must all satisfy: s, its $ref target and its allOf.
func (s Schema) All() []Schema {
	list := []Schema{s}
	if to, ok := s.referred(); ok {
		list = append(list, to.All()...)
	}
	for _, one := range s.parts("allOf") {
		list = append(list, one.All()...)
	}
	return list
}

// any returns the anyOf and oneOf alternatives of s, or nil.
func (s Schema) any() []Schema { return append(s.parts("anyOf"), s.parts("oneOf")...) }

// types returns the types that s itself allows, or nil if it has no type keyword.
func (s Schema) types() []string {
	if one := cli.JSONString(s.Raw, "type"); one != "" {
		return []string{one}
	}
	var list []string
	_ = mcp.Unmarshal(s.Field("type"), &list) // ignore a missing or malformed type
	return list
}

// choices returns the const or enum values of s itself, or nil.
func (s Schema) choices() [][]byte {
	if only := s.Field("const"); only != nil {
		return [][]byte{only}
	}
	return slices.Collect(strictjson.Elements(s.Field("enum")))
}

// Accepts reports whether a JSON value satisfies the types and choices of s.
func (s Schema) Accepts(value []byte) bool {
	if string(s.Raw) == "false" {
		return false
	}
	for _, one := range s.All() {
		if types := one.types(); types != nil && !slices.ContainsFunc(types, func(t string) bool { return isOfType(value, t) }) {
			return false
		}
		if choices := one.choices(); choices != nil && !slices.ContainsFunc(choices, func(c []byte) bool { return sameValue(c, value) }) {
			return false
		}
		if among := one.any(); among != nil && !slices.ContainsFunc(among, func(other Schema) bool { return other.Accepts(value) }) {
			return false
		}
	}
	return true
}

// untyped reports whether s leaves the type of a value unconstrained.
func (s Schema) untyped() bool {
	return !slices.ContainsFunc(s.All(), func(one Schema) bool {
		among := one.any()
		return one.types() != nil || one.choices() != nil || one.Field("pattern") != nil || one.Field("maxLength") != nil || one.Field("minLength") != nil ||
			among != nil && !slices.ContainsFunc(among, Schema.untyped)
	})
}

func isOfType(value []byte, name string) bool {
	switch name {
	case "string":
		return value[0] == '"'
	case "object":
		return value[0] == '{'
	case "array":
		return value[0] == '['
	case "null":
		return value[0] == 'n'
	case "boolean":
		return value[0] == 't' || value[0] == 'f'
	case "number":
		return isNumber(value)
	case "integer":
		f, err := strconv.ParseFloat(string(value), 64)
		return isNumber(value) && err == nil && f == math.Trunc(f)
	}
	return true // unknown type
}

func isNumber(value []byte) bool { return value[0] == '-' || value[0] >= '0' && value[0] <= '9' }

func sameValue(a, b []byte) bool {
	if x, ok := mcp.Text(a); ok {
		y, ok := mcp.Text(b)
		return ok && x == y
	}
	if isNumber(a) && isNumber(b) {
		x, _ := strconv.ParseFloat(string(a), 64)
		y, _ := strconv.ParseFloat(string(b), 64)
		return x == y
	}
	return bytes.Equal(strictjson.Compact(a), strictjson.Compact(b))
}

// booleanWords maps accepted boolean words to JSON.
var booleanWords = map[string]string{"true": "true", "yes": "true", "y": "true", "on": "true", "1": "true", "false": "false", "no": "false", "n": "false", "off": "false", "0": "false"}

// value converts user input to a JSON value for s. It prefers a string if s accepts one, and
// otherwise tries other types. If s does not constrain the type, valid JSON is used as is.
func (s Schema) value(typed string) (json.RawMessage, error) {
	quoted, plain := mcp.Quote(typed), []byte(strings.TrimSpace(typed))
	valid := json.Valid(plain)
	switch {
	case valid && s.untyped():
		return plain, nil
	case s.Accepts(quoted):
		return quoted, nil
	case valid && s.Accepts(plain):
		return plain, nil
	}
	if truth, ok := booleanWords[strings.ToLower(string(plain))]; ok && s.Accepts([]byte(truth)) {
		return json.RawMessage(truth), nil
	}
	if kind := s.Kind(); strings.HasPrefix(kind, oneOf) {
		return nil, fmt.Errorf("%s is not %s", shorten(typed), kind)
	}
	return nil, fmt.Errorf("%s is not of type %s", shorten(typed), s.Kind())
}

// oneOf is the prefix of the kind of an enumeration.
const oneOf = "one of "

// Kind describes the values that s accepts.
func (s Schema) Kind() string {
	var kinds []string
	for _, one := range s.All() {
		if choices := one.choices(); choices != nil {
			return oneOf + strings.Join(cli.Map(choices, cli.PlainText), ", ")
		}
		for _, name := range one.types() {
			if items := one.Field("items"); name == "array" && items != nil {
				if of := one.part(items).Kind(); of != "any" {
					name += " of " + of
				}
			}
			kinds = append(kinds, name)
		}
		for _, other := range one.any() {
			kinds = append(kinds, other.Kind())
		}
		if len(kinds) > 0 {
			break
		}
	}
	if len(kinds) == 0 {
		return "any"
	}
	seen := make(map[string]bool)
	kinds = slices.DeleteFunc(kinds, func(k string) bool { again := seen[k]; seen[k] = true; return again })
	return strings.Join(kinds, " or ")
}

// A Property is one property of an object schema.
type Property struct {
	Schema
	Name     string
	Required bool
}

// Properties returns the properties of s and its alternatives, in schema order.
func (s Schema) Properties() []Property {
	var list []Property
	required := s.Required()
	for _, one := range s.All() {
		for name, raw := range members(one.Field("properties")) {
			if !slices.ContainsFunc(list, func(p Property) bool { return p.Name == name }) {
				list = append(list, Property{one.Member(raw), name, slices.Contains(required, name)})
			}
		}
		for _, other := range one.any() {
			for _, p := range other.Properties() {
				if !slices.ContainsFunc(list, func(known Property) bool { return known.Name == p.Name }) {
					p.Required = slices.Contains(required, p.Name)
					list = append(list, p)
				}
			}
		}
	}
	return list
}

// Required returns the properties that are required regardless of which alternative matches.
func (s Schema) Required() (names []string) {
	for _, one := range s.All() {
		var some []string
		_ = mcp.Unmarshal(one.Field("required"), &some) // ignore a missing or malformed list
		names = append(names, some...)
	}
	return names
}

// Property returns the schema of the named property and whether s allows it.
func (s Schema) Property(name string) (Schema, bool) {
	for _, p := range s.Properties() {
		if p.Name == name {
			return p.Schema, true
		}
	}
	for _, one := range s.All() {
		if more := one.Field("additionalProperties"); len(more) > 0 && more[0] == '{' {
			return one.part(more), true
		}
		if one.Field("patternProperties") != nil {
			return one.part(nil), true
		}
	}
	return s.part(nil), len(s.Properties()) == 0
}

// members iterates over the members of a JSON object in order.
func members(object []byte) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for m := range strictjson.Members(object) {
			if name, _ := mcp.Text(m.Name); !yield(name, m.Value) {
				return
			}
		}
	}
}
