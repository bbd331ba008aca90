package rest

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// shapeDepth is the number of levels of a schema whose types are checked.
const shapeDepth = 3

// A shape holds the types of a schema. Outside JSON, 5 and "5" are sent alike, but a rule on one does
// not match the other, so the gateway has to check types. A nil shape allows every value.
type shape struct {
	types       []string // empty allows all
	items       *shape
	properties  map[string]*shape
	hasRequired bool // some property is required

	// Only withDigits reads these.
	additional *shape   // of the other properties
	variants   []*shape // the alternatives that are lists or objects, if there are several
}

func shapeOf(schema []byte, depth int) *shape {
	if len(schema) == 0 || depth == 0 {
		return nil
	}
	s := &shape{properties: map[string]*shape{}}
	var alternatives *shape
	for m := range strictjson.Members(schema) {
		switch text(m.Name) {
		case "type":
			if name, ok := strictjson.Text(m.Value); ok {
				s.types = []string{name}
			}
			for name := range strictjson.Elements(m.Value) {
				s.types = append(s.types, text(name))
			}
		case "required":
			s.hasRequired = bytes.ContainsRune(m.Value, '"')
		case "anyOf", "oneOf":
			alternatives = shapeOfAlternatives(m.Value, depth)
		case "items":
			s.items = shapeOf(m.Value, depth-1)
		case "additionalProperties":
			s.additional = shapeOf(m.Value, depth-1)
		case "properties":
			for property := range strictjson.Members(m.Value) {
				s.properties[text(property.Name)] = shapeOf(property.Value, depth-1)
			}
		case "patternProperties":
			for property := range strictjson.Members(m.Value) {
				if name, ok := literalOf(text(property.Name)); ok {
					s.properties[name] = shapeOf(property.Value, depth-1)
				}
			}
		}
	}
	if alternatives == nil {
		return s
	}
	if s.variants = alternatives.variants; s.types == nil {
		s.types = alternatives.types
	}
	if s.items == nil && len(s.properties) == 0 {
		s.items, s.properties, s.additional = alternatives.items, alternatives.properties, cmp.Or(s.additional, alternatives.additional)
	}
	return s
}

// literalOf returns the only name that a pattern matches. Schemas use such patterns for the property
// names that model providers reject.
func literalOf(pattern string) (string, bool) {
	name := strings.ReplaceAll(strings.TrimSuffix(strings.TrimPrefix(pattern, "^"), "$"), `\`, "")
	return name, pattern == "^"+regexp.QuoteMeta(name)+"$"
}

// shapeOfAlternatives returns the types of all alternatives. It has the contents of a list or an object if
// only one alternative can be one, as in the anyOf with null that marks an optional value.
func shapeOfAlternatives(list []byte, depth int) *shape {
	var types []string
	var containers []*shape
	for schema := range strictjson.Elements(list) {
		alternative := shapeOf(schema, depth)
		if alternative == nil || alternative.types == nil {
			return nil
		}
		types = append(types, alternative.types...)
		if slices.Contains(alternative.types, "array") || slices.Contains(alternative.types, "object") {
			containers = append(containers, alternative)
		}
	}
	slices.Sort(types)
	s := &shape{types: slices.Compact(types), variants: containers}
	if len(containers) == 1 {
		s.items, s.properties, s.additional, s.variants = containers[0].items, containers[0].properties, containers[0].additional, containers[0].variants
	}
	return s
}

// checkType checks the type of a value, but not of its contents.
func (s *shape) checkType(value []byte) error {
	if s == nil || s.types == nil || HasType(value, s.types) {
		return nil
	}
	return fmt.Errorf("must be of type %s, found %s", strings.Join(s.types, " or "), typeOf(value))
}

// HasType reports whether a JSON value has one of the types of JSON Schema.
func HasType(value []byte, types []string) bool {
	found := typeOf(value)
	return slices.Contains(types, found) || found == "integer" && slices.Contains(types, "number")
}

// check checks the types of a value and its contents.
func (s *shape) check(value []byte) error {
	if err := s.checkType(value); s == nil || err != nil {
		return err
	}
	for element := range strictjson.Elements(value) {
		if err := s.items.check(element); err != nil {
			return fmt.Errorf("each element %w", err)
		}
	}
	for m := range strictjson.Members(value) {
		if err := s.properties[text(m.Name)].check(m.Value); err != nil {
			return fmt.Errorf("%q %w", text(m.Name), err)
		}
	}
	return nil
}

func (s *shape) declares(property string) bool { return s != nil && s.properties[property] != nil }

// typeOf returns the type of a JSON value, as it is spelled; see withDigits.
func typeOf(value []byte) string {
	switch value[0] {
	case '"':
		return "string"
	case '{':
		return "object"
	case '[':
		return "array"
	case 't', 'f':
		return "boolean"
	case 'n':
		return "null"
	}
	if bytes.ContainsAny(value, ".eE") {
		return "number"
	}
	return "integer"
}

func isNull(value []byte) bool { return value[0] == 'n' }

func isContainer(value []byte) bool { return value[0] == '{' || value[0] == '[' }

// text returns the contents of a JSON string, or any other value as it is written.
func text(value []byte) string {
	if s, ok := strictjson.Text(value); ok {
		return s
	}
	return string(value)
}
