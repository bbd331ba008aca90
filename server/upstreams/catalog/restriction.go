package catalog

import (
	"bytes"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A restriction is a form of input schema for which a model provider rejects the whole request,
// including all other tools.
type restriction struct {
	providers []string
	fix       string // for the server's author

	// find describes how s violates the restriction, or returns "".
	find func(s *subschema) string

	// repair, if not nil, returns a schema without the violation that accepts exactly the same values
	// as s. It returns nil if it cannot guarantee that.
	repair func(s *subschema) []byte
}

const (
	anthropic = "Anthropic"
	bedrock   = "Bedrock"
	gemini    = "Gemini"
	openAI    = "OpenAI"
)

// restrictions has one entry for each row of the table in docs/reference/tool-schemas.md, which cites
// the sources.
var restrictions = []restriction{
	{[]string{anthropic, bedrock, openAI}, "move it into a property", atTopLevel("anyOf", "oneOf", "allOf"), nil},
	{[]string{openAI}, "move it into a property", atTopLevel("enum", "not"), nil},
	{[]string{anthropic, bedrock}, "use 1 to 64 of A-Z a-z 0-9 _ . -", findPropertyName, nil},
	{[]string{openAI}, "add items", findMissingItems, addItems},
	{[]string{anthropic}, "use prefixItems", findTuple, collapseTuple},
	{[]string{anthropic}, "follow JSON Schema 2020-12", findInvalidValue, convertBounds},
	{[]string{gemini}, "use only nonempty strings in an enum", findEnumValue, nil},
	{[]string{gemini}, "declare the property, or remove it from required", findUndeclaredRequired, nil},
	{[]string{gemini}, "remove the keyword, or use the type object", findObjectKeyword, nil},
}

func atTopLevel(keywords ...string) func(*subschema) string {
	return func(s *subschema) string {
		for _, keyword := range keywords {
			if len(s.path) == 0 && s.get(keyword) != nil {
				return "a top-level " + keyword
			}
		}
		return ""
	}
}

var propertyName = regexp.MustCompile(`^[a-zA-Z0-9_.-]{1,64}$`)

// findPropertyName includes nested objects as a precaution. The sources show only the top level.
func findPropertyName(s *subschema) string {
	for property := range strictjson.Members(s.get("properties")) {
		if name, _ := mcp.Text(property.Name); !propertyName.MatchString(name) {
			return "the property name " + strconv.Quote(printable(name, 80))
		}
	}
	return ""
}

func findMissingItems(s *subschema) string {
	isArray := func(value []byte) bool {
		name, _ := mcp.Text(value)
		return name == "array"
	}
	if s.get("items") == nil && (isArray(s.get("type")) || slices.ContainsFunc(elementsOf(s.get("type")), isArray)) {
		return "an array without items"
	}
	return ""
}

func addItems(s *subschema) []byte {
	if s.unevaluatedItems { // items would exempt every element from that keyword
		return nil
	}
	return mcp.WithField(s.raw, []byte("{}"), "items")
}

func findTuple(s *subschema) string {
	if isList(s.get("items")) {
		return "a list as items"
	}
	return ""
}

// collapseTuple repairs a closed tuple of identical elements, such as a pair of numbers. Other tuples
// would need prefixItems, which validators of older drafts ignore.
func collapseTuple(s *subschema) []byte {
	items := elementsOf(s.get("items"))
	if len(items) == 0 && s.get("additionalItems") == nil {
		return addItems(s)
	}
	most, err := strconv.Atoi(string(s.get("maxItems")))
	if err != nil || most > len(items) || s.refersToItems || s.get("prefixItems") != nil || len(slices.CompactFunc(items, bytes.Equal)) != 1 {
		return nil
	}
	return mcp.WithField(s.raw, items[0], "items")
}

func findInvalidValue(s *subschema) string {
	for _, k := range s.keywords {
		if !isValidValue(k.name, k.value) {
			return "an invalid value of " + k.name
		}
	}
	return ""
}

var anchorName = regexp.MustCompile(`^[A-Za-z_][-A-Za-z0-9._]*$`)

// isValidValue reports whether the meta-schema of JSON Schema 2020-12 allows a keyword's value. It
// omits the checks that the sanitizer has made.
func isValidValue(keyword string, value []byte) bool {
	switch keyword {
	case "type":
		return isType(value) && (!isList(value) || len(elementsOf(value)) > 0 && isSet(value))
	case "required":
		return isSet(value)
	case "minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum":
		return number.accepts(value)
	case "multipleOf":
		n, _ := strconv.ParseFloat(string(value), 64)
		return n > 0
	case "$id":
		id, ok := mcp.Text(value)
		return ok && !strings.Contains(strings.TrimSuffix(id, "#"), "#")
	case "$anchor", "$dynamicAnchor":
		name, _ := mcp.Text(value)
		return anchorName.MatchString(name)
	case "dependentRequired":
		for m := range strictjson.Members(value) {
			if !isList(m.Value) || !isSet(m.Value) {
				return false
			}
		}
		return value[0] == '{'
	case "minLength", "maxLength", "minItems", "maxItems", "minContains", "maxContains", "minProperties", "maxProperties":
		n, _ := strconv.ParseFloat(string(value), 64)
		return number.accepts(value) && n >= 0 && n == math.Trunc(n)
	case "title", "description", "format", "pattern", "$ref", "$schema", "$comment":
		return text.accepts(value)
	case "uniqueItems", "deprecated", "readOnly", "writeOnly":
		return boolean.accepts(value)
	case "enum", "examples":
		return isList(value)
	case "anyOf", "oneOf", "allOf", "prefixItems":
		return len(elementsOf(value)) > 0
	}
	return true
}

// convertBounds replaces the boolean exclusive bounds of draft 4 and OpenAPI 3.0 with numbers.
func convertBounds(s *subschema) []byte {
	if s.draft4 { // its validators reject the numbers
		return nil
	}
	out := s.raw
	for _, pair := range [][2]string{{"exclusiveMinimum", "minimum"}, {"exclusiveMaximum", "maximum"}} {
		switch exclusive, bound := string(s.get(pair[0])), s.get(pair[1]); {
		case exclusive == "false":
			out = mcp.WithoutField(out, pair[0])
		case exclusive == "true" && bound != nil && number.accepts(bound):
			out = mcp.WithoutField(mcp.WithField(out, bound, pair[0]), pair[1])
		}
	}
	return out
}

// findEnumValue ignores null, for which the sources show no error.
func findEnumValue(s *subschema) string {
	for value := range strictjson.Elements(s.get("enum")) {
		switch {
		case string(value) == `""`:
			return "an empty string in an enum"
		case number.accepts(value), boolean.accepts(value):
			return "a number or boolean in an enum"
		}
	}
	return ""
}

// findUndeclaredRequired ignores a schema that only adds a requirement to its parent, as in a oneOf.
func findUndeclaredRequired(s *subschema) string {
	properties, required := s.get("properties"), s.get("required")
	if required == nil || properties == nil && string(s.get("type")) != `"object"` {
		return ""
	}
	declared := make(map[string]bool)
	for property := range strictjson.Members(properties) {
		name, _ := mcp.Text(property.Name)
		declared[name] = true
	}
	for value := range strictjson.Elements(required) {
		if name, _ := mcp.Text(value); !declared[name] {
			return "the undeclared required property " + strconv.Quote(printable(name, 80))
		}
	}
	return ""
}

func findObjectKeyword(s *subschema) string {
	if kind, ok := mcp.Text(s.get("type")); ok && kind != "object" && (s.get("properties") != nil || s.get("required") != nil) {
		return "properties or required with the type " + printable(kind, 80)
	}
	return ""
}

func isList(value []byte) bool { return len(value) > 0 && value[0] == '[' }

func elementsOf(list []byte) [][]byte { return slices.Collect(strictjson.Elements(list)) }

func isSet(list []byte) bool {
	elements := slices.SortedFunc(strictjson.Elements(list), bytes.Compare)
	return len(slices.CompactFunc(elements, bytes.Equal)) == len(elements)
}
