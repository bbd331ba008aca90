package openapi

import (
	"math"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
)

// maxBriefEnum limits the values of an enum in a schema that is too large.
const maxBriefEnum = 32

var (
	countKeywords = []string{"minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties"}
	boundKeywords = map[string]string{"minimum": "exclusiveMinimum", "maximum": "exclusiveMaximum"}

	// unportable matches regular expressions that the validators of clients reject or read differently.
	unportable = regexp.MustCompile(`^/|\(\?[^:]|\[:|&&|\{,|\\[^dDwWsSbnrt^$\\.*+?()[\]{}|/]|\\[dws]-[^]]`)
)

// addConstraints copies the constraints on numbers, strings and sizes that have valid values.
func addConstraints(s schema, m *merged) {
	for _, keyword := range countKeywords {
		if count, err := strconv.ParseUint(m.first(keyword).text(), 10, 31); err == nil {
			s[keyword] = count
		}
	}
	for _, part := range slices.Backward(m.parts) {
		addBounds(s, part)
	}
	if factor, err := strconv.ParseUint(m.first("multipleOf").text(), 10, 31); err == nil && factor > 0 {
		s["multipleOf"] = factor // validators compute fractions inexactly
	}
	if m.first("uniqueItems").isTrue() {
		s["uniqueItems"] = true
	}
	if format := label(m.first("format").text()); format != "" {
		s["format"] = format
	}
	if pattern := m.first("pattern").text(); pattern != "" && isLegible(pattern) && !unportable.MatchString(pattern) {
		if _, err := syntax.Parse(pattern, syntax.Perl); err == nil {
			s["pattern"] = pattern
		}
	}
}

// addBounds also converts the boolean exclusive bounds of OpenAPI 3.0.
func addBounds(s schema, part node) {
	add := func(keyword string, value node) {
		if !value.exists() {
			return
		}
		if bound, err := strconv.ParseFloat(value.text(), 64); err == nil && math.Abs(bound) < 1<<53 { // clients round larger numbers
			s[keyword] = bound
		}
	}
	for inclusive, exclusive := range boundKeywords {
		if part.get(exclusive).isTrue() {
			add(exclusive, part.get(inclusive))
		} else {
			add(inclusive, part.get(inclusive))
			add(exclusive, part.get(exclusive))
		}
	}
}

// addValues adds default and enum. It omits an enum that contradicts the type.
func (w *schemaWriter) addValues(s schema, m *merged) {
	types := m.types()
	if value, ok := valueOf(m.annotation("default"), types); ok && value != nil {
		s["default"] = value
	}
	sources := slices.Collect(m.first("enum").elements())
	if constant := m.first("const"); constant.exists() {
		sources = []node{constant}
	}
	if len(sources) == 0 || w.brief && len(sources) > maxBriefEnum {
		return
	}
	var values []any
	for _, source := range sources {
		value, ok := valueOf(source, types)
		if w.spend(len(source.text()) + 1); !ok || w.err != nil {
			return
		}
		values = append(values, value)
	}
	if m.isNullable() && !slices.Contains(values, nil) {
		values = append(values, nil)
	}
	s["enum"] = values
}

// valueOf returns a scalar as one of the types. In YAML, a string such as 1.0 often lacks its quotes.
func valueOf(n node, types []string) (any, bool) {
	switch value, kind := n.scalar(); {
	case kind == "" || !isLegible(n.text()):
		return nil, false
	case types == nil, kind == "null", slices.Contains(types, kind), kind == "number" && slices.Contains(types, "integer"):
		return value, true
	}
	return n.text(), slices.Contains(types, "string")
}
