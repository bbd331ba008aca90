package catalog

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	maxSchemaDepth = 64

	typeObject = `"type":"object"`
	notObject  = `it is not of type "object"`
)

// rootSchema copies the next value, a tool's inputSchema or outputSchema. Clients require type
// "object", except that the outputSchema of a modern tool can be any schema.
func (m *sanitizer) rootSchema() (wrong string) {
	m.output = m.path[len(m.path)-1] == "outputSchema"
	defer func() { m.output = false }()
	if m.modern && m.output {
		m.schema(0)
		return m.problem()
	}
	if m.from.Is('t') { // true accepts anything, but tool input and output are objects
		m.from.Value()
		m.write("{" + typeObject + "}")
		return ""
	}
	if !m.from.Is('{') && !m.isEmptyList() {
		return "it is not a schema"
	}
	return m.objectSchema()
}

func (m *sanitizer) objectSchema() (wrong string) {
	typed, other := false, false
	m.members(func(keyword string) (keep bool) {
		switch keyword {
		case "type":
			if m.from.Is('n') {
				return false
			}
			typed = m.objectType()
			other = !typed
			return true
		case "allOf", "anyOf", "oneOf", "$ref", "enum", "const":
			other = true // these keywords determine the type
		}
		return m.keyword(keyword, 0)
	})
	switch {
	case typed:
	case other:
		return notObject
	default:
		m.append(typeObject)
	}
	return m.problem()
}

// objectType copies a "type" value and reports whether it allows objects. A list that includes
// "object" is narrowed to "object".
func (m *sanitizer) objectType() bool {
	value := m.from.Value()
	for kind := range strictjson.Elements(value) {
		if string(kind) == `"object"` {
			m.write(`"object"`)
			return true
		}
	}
	m.copy(value)
	return string(value) == `"object"`
}

// problem returns and clears the error for the schema that was just copied.
func (m *sanitizer) problem() (wrong string) {
	wrong, m.firstError = m.firstError, ""
	return wrong
}

// schema copies the next value, a subschema of a tool's schema. Remote references are errors: they
// are never fetched, and without them the schema would mean something else.
func (m *sanitizer) schema(depth int) {
	switch {
	case depth > maxSchemaDepth:
		m.firstError = cmp.Or(m.firstError, fmt.Sprintf("it has schemas nested deeper than %d", maxSchemaDepth))
	case m.from.Is('t'), m.from.Is('f'):
		m.copy(m.from.Value())
	case m.from.Is('{'), m.isEmptyList():
		begun, typed, nullable := len(m.out), false, false
		m.members(func(keyword string) (keep bool) {
			typed, nullable = typed || keyword == "type", nullable || keyword == "nullable"
			return m.keyword(keyword, depth)
		})
		if m.output && nullable && !typed { // validators reject nullable without type
			m.out = append(m.out[:begun], mcp.WithoutField(bytes.Clone(m.out[begun:]), "nullable")...)
			m.modified = true
		}
	default:
		m.firstError = cmp.Or(m.firstError, "it has something where a schema belongs")
	}
}

// keyword copies the value of a schema keyword and reports whether to keep it. A null that means
// "absent" is dropped.
func (m *sanitizer) keyword(keyword string, depth int) (keep bool) {
	if m.from.Is('n') && mcp.NeverNull(keyword) {
		return false
	}
	named, plain := mcp.HoldsSchemas(keyword)
	switch {
	case named:
		if !m.from.Is('{') && !m.isEmptyList() {
			m.firstError = cmp.Or(m.firstError, "it has "+keyword+" that are not an object")
			return false
		}
		m.members(func(name string) (keep bool) {
			if m.output && keyword == "patternProperties" && !isPattern(mcp.Quote(name)) {
				m.dropKeyword(keyword, "it is not by "+forValidators["pattern"].description)
				return false
			}
			m.namedSchema(keyword, depth)
			return true
		})
	case plain && m.from.Is('[') && allowsSchemaArray(keyword):
		m.elements(func() (keep bool) {
			m.schema(depth + 1)
			return true
		})
	case plain && m.output && (keyword == "allOf" || keyword == "anyOf" || keyword == "oneOf"):
		m.dropKeyword(keyword, "it is not a list of schemas")
		return false
	case plain:
		m.schema(depth + 1)
	default:
		return m.plainKeyword(keyword)
	}
	return true
}

// allowsSchemaArray reports whether a keyword's value can be an array of schemas.
func allowsSchemaArray(keyword string) bool {
	switch keyword {
	case "allOf", "anyOf", "oneOf", "items", "prefixItems":
		return true
	}
	return false
}

// namedSchema copies the schema of a property or another named entry. The official clients require
// the schemas of a tool's top-level properties to be objects.
func (m *sanitizer) namedSchema(keyword string, depth int) {
	own := keyword == "properties" && depth == 0
	switch {
	case m.from.Is('n'), own && m.from.Is('t'):
		m.from.Value()
		m.write("{}")
	case own && m.from.Is('f'):
		m.from.Value()
		m.write(`{"not":{}}`)
	case keyword == "dependencies" && m.from.Is('['): // a list of names, as in draft 7
		m.copy(m.from.Value())
	default:
		m.schema(depth + 1)
	}
}

// plainKeyword copies the value of a keyword that holds no schemas.
func (m *sanitizer) plainKeyword(keyword string) (keep bool) {
	value := m.from.Value()
	if m.output {
		if wrong := m.rejectionReason(keyword, value); wrong != "" {
			m.dropKeyword(keyword, wrong)
			return false
		}
	}
	switch keyword {
	case "$ref", "$dynamicRef", "$recursiveRef":
		if ref, ok := mcp.Text(value); ok && isRemote(ref) {
			m.firstError = cmp.Or(m.firstError, fmt.Sprintf("it has a %s that leads to %s, which is never fetched", keyword, printable(ref, 80)))
		}
	case "required":
		if !isListOfTexts(value) {
			m.dropKeyword(keyword, "it is not a list of names")
			return false
		}
	case "pattern", "enum", "const", "default", "examples":
		m.copyData(value)
		return true
	}
	m.copy(value)
	return true
}

// dropKeyword records that a keyword is removed from the schema.
func (m *sanitizer) dropKeyword(keyword, wrong string) {
	m.path = append(m.path, keyword)
	m.dropValue(wrong)
	m.path = m.path[:len(m.path)-1]
}

// isRemote reports whether a reference is a URL outside its document.
func isRemote(ref string) bool { return strings.Contains(ref, "://") || strings.HasPrefix(ref, "//") }

func isListOfTexts(list []byte) bool {
	if list[0] != '[' {
		return false
	}
	for element := range strictjson.Elements(list) {
		if element[0] != '"' {
			return false
		}
	}
	return true
}
