package mcp

import (
	"iter"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

const keywordProperties = "properties"

// A SchemaPart is the value of a JSON Schema keyword, or one of the keyword's subschemas.
type SchemaPart struct {
	Keyword string
	Name    string // the subschema's name, such as a property name; "" if unnamed
	Schema  bool   // a schema is expected here; false for data, such as examples
}

// SchemaParts iterates over the parts of the schema that is the scanner's next value. At each step,
// the part is the scanner's next value, which the loop body can read or skip. A recursive traversal
// thus reads each byte once at any nesting depth.
func SchemaParts(from *strictjson.Scanner) iter.Seq[SchemaPart] {
	return func(yield func(SchemaPart) bool) {
		for quoted := range from.Members() {
			keyword, _ := Text(quoted)
			if !partsOf(keyword, from, yield) {
				return
			}
		}
	}
}

// partsOf yields the parts of a keyword's value, which is the scanner's next value.
func partsOf(keyword string, from *strictjson.Scanner, yield func(SchemaPart) bool) bool {
	switch {
	case isSchemaMapKeyword(keyword) && from.Is('{'):
		for quoted := range from.Members() {
			name, _ := Text(quoted)
			names := keyword == "dependencies" && from.Is('[') // as in draft 7
			if !yield(SchemaPart{keyword, name, !names}) {
				return false
			}
		}
		return true
	case isSubschemaKeyword(keyword) && from.Is('['):
		for range from.Elements() {
			if !yield(SchemaPart{Keyword: keyword, Schema: true}) {
				return false
			}
		}
		return true
	default:
		return yield(SchemaPart{Keyword: keyword, Schema: isSubschemaKeyword(keyword)})
	}
}

// HoldsSchemas reports whether a keyword's value is an object of named schemas (named), or a schema
// or an array of schemas (plain).
func HoldsSchemas(keyword string) (named, plain bool) {
	return isSchemaMapKeyword(keyword), isSubschemaKeyword(keyword)
}

// NeverNull reports whether keyword is a JSON Schema keyword for which null is not a valid value.
func NeverNull(keyword string) bool {
	switch keyword {
	case "$schema", "$id", "$ref", "$anchor", "$comment", "$dynamicRef", "$dynamicAnchor", "$recursiveRef", "type", "enum", "title", "description",
		"format", "pattern", "required", "minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf", "minLength", "maxLength",
		"minItems", "maxItems", "uniqueItems", "minContains", "maxContains", "minProperties", "maxProperties", "dependentRequired",
		"contentEncoding", "contentMediaType", "examples", "deprecated", "readOnly", "writeOnly", "nullable":
		return true
	}
	return isSchemaMapKeyword(keyword) || isSubschemaKeyword(keyword)
}

// isSchemaMapKeyword reports whether the value of a keyword is an object of schemas.
func isSchemaMapKeyword(keyword string) bool {
	switch keyword {
	case keywordProperties, "patternProperties", "$defs", "definitions", "dependentSchemas", "dependencies":
		return true
	}
	return false
}

// isSubschemaKeyword reports whether the value of a keyword is a schema or an array of schemas.
func isSubschemaKeyword(keyword string) bool {
	switch keyword {
	case "items", "prefixItems", "additionalItems", "contains", "additionalProperties", "propertyNames", "unevaluatedItems",
		"unevaluatedProperties", "allOf", "anyOf", "oneOf", "not", "if", "then", "else", "contentSchema":
		return true
	}
	return false
}
