package rest

import (
	"bytes"
	"maps"
	"math/big"
	"regexp"
	"slices"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// Some clients send every number as a float, such as 30.0, which is a valid integer in JSON Schema. Many APIs
// reject that spelling, and some read 1e3 as 1, so the API receives the digits.

// integerDepth is the number of levels of a schema in which integers are found.
const integerDepth = 12

// onlyIntegers returns s without the parts that contain no integer, or nil if nothing remains.
func (s *shape) onlyIntegers() *shape {
	if s == nil {
		return nil
	}
	s.items = s.items.onlyIntegers()
	maps.DeleteFunc(s.properties, func(_ string, property *shape) bool { return property.onlyIntegers() == nil })
	if s.items == nil && len(s.properties) == 0 && !s.isInteger() {
		return nil
	}
	return s
}

func (s *shape) isInteger() bool {
	return slices.Contains(s.types, "integer") && !slices.Contains(s.types, "number")
}

// shortNumber matches the JSON numbers whose digits are cheap to compute.
var shortNumber = regexp.MustCompile(`^-?[\d.]{1,80}(?:[eE][+-]?0*\d{1,2})?$`)

// withDigits returns the compact JSON value with each whole number in plain digits, where s has an integer.
// It rounds nothing.
func (s *shape) withDigits(value []byte) []byte {
	if s == nil || value == nil {
		return value
	}
	var parts [][]byte
	switch typeOf(value) {
	case "number":
		if s.isInteger() && shortNumber.Match(value) {
			if n, ok := new(big.Rat).SetString(string(value)); ok && n.IsInt() {
				return []byte(n.Num().String())
			}
		}
		return value
	case "array":
		for element := range strictjson.Elements(value) {
			parts = append(parts, s.items.withDigits(element))
		}
	case "object":
		for m := range strictjson.Members(value) {
			parts = append(parts, slices.Concat(m.Name, []byte(":"), s.properties[text(m.Name)].withDigits(m.Value)))
		}
	default:
		return value
	}
	return slices.Concat(value[:1], bytes.Join(parts, []byte(",")), value[len(value)-1:])
}
