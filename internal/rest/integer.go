package rest

import (
	"bytes"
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
	kept := &shape{types: s.types, items: s.items.onlyIntegers(), additional: s.additional.onlyIntegers(), properties: map[string]*shape{}}
	for name, property := range s.properties {
		if property = property.onlyIntegers(); property != nil || kept.additional != nil {
			kept.properties[name] = property
		}
	}
	for _, variant := range s.variants {
		if variant = variant.onlyIntegers(); variant != nil {
			kept.variants = append(kept.variants, variant)
		}
	}
	if kept.items == nil && kept.additional == nil && len(kept.properties)+len(kept.variants) == 0 && !s.isInteger() {
		return nil
	}
	return kept
}

func (s *shape) isInteger() bool {
	return slices.Contains(s.types, "integer") && !slices.Contains(s.types, "number")
}

// shortNumber matches the JSON numbers whose digits are cheap to compute.
var shortNumber = regexp.MustCompile(`^-?[\d.]{1,80}(?:[eE][+-]?0*\d{1,2})?$`)

// Digits returns a whole number in plain digits, and any other text unchanged. It rounds nothing.
func Digits(number string) string {
	if shortNumber.MatchString(number) {
		if n, ok := new(big.Rat).SetString(number); ok && n.IsInt() {
			return n.Num().String()
		}
	}
	return number
}

// withDigits returns the compact JSON value with each whole number in plain digits, where s has an integer.
func (s *shape) withDigits(value []byte) []byte {
	if s == nil || value == nil {
		return value
	}
	for _, variant := range s.variants {
		value = variant.withDigits(value)
	}
	var parts [][]byte
	switch typeOf(value) {
	case "number":
		if s.isInteger() {
			return []byte(Digits(string(value)))
		}
		return value
	case "array":
		for element := range strictjson.Elements(value) {
			parts = append(parts, s.items.withDigits(element))
		}
	case "object":
		for m := range strictjson.Members(value) {
			property, declared := s.properties[text(m.Name)]
			if !declared {
				property = s.additional
			}
			parts = append(parts, slices.Concat(m.Name, []byte(":"), property.withDigits(m.Value)))
		}
	default:
		return value
	}
	return slices.Concat(value[:1], bytes.Join(parts, []byte(",")), value[len(value)-1:])
}
