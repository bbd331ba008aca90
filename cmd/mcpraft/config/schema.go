package config

import (
	"encoding/json"
	"reflect"
	"strings"
)

// Schema returns the JSON Schema (draft 2020-12) of a configuration file, for editors and
// pre-deployment checks. It covers keys, types, enums and numeric bounds. [Load] performs the
// remaining checks.
func Schema() ([]byte, error) {
	root := schemaOf(field{typ: reflect.TypeFor[Config](), help: "Configuration of one mcpraft node."})
	root["$schema"] = "https://json-schema.org/draft/2020-12/schema"
	root["title"] = "mcpraft"
	text, err := json.MarshalIndent(root, "", "  ")
	if err != nil {
		return nil, err
	}
	return append(text, '\n'), nil
}

type schema map[string]any

func schemaOf(f field) schema {
	s := schema{}
	if f.help != "" {
		s["description"] = f.help
	}
	if f.former {
		s["deprecated"] = true // existing files stay valid
	}
	switch shapeOf(f.typ) {
	case section:
		properties := schema{}
		for _, inner := range fieldsOf(f.typ) {
			properties[inner.key] = schemaOf(inner)
		}
		s["type"] = []string{"object", "null"}
		s["properties"] = properties
		s["patternProperties"] = schema{"^x-": true}
		s["additionalProperties"] = false
	case named:
		s["type"] = []string{"object", "null"}
		s["patternProperties"] = schema{"^x-": true}
		s["additionalProperties"] = schemaOf(field{typ: f.typ.Elem()})
		s["propertyNames"] = schema{"pattern": "^(x-.*|[a-z0-9_]{1,32})$"}
	case list:
		s["type"] = "array"
		s["items"] = schema{"type": "string"}
		if f.integers {
			s["items"] = schema{"type": []string{"integer", "string"}}
		}
		s["maxItems"] = maxListItems
		if len(f.words) > 0 {
			s["type"], s["pattern"] = []string{"array", "string"}, "^("+strings.Join(f.words, "|")+")$"
		}
	case number:
		s["type"] = "integer"
		if low := f.bound(f.min); low != nil {
			s["minimum"] = *low
		}
		if high := f.bound(f.max); high != nil {
			s["maximum"] = *high
		}
	case boolean:
		s["type"] = "boolean"
	case measured:
		s["type"] = "string"
		s["pattern"] = pattern(f.typ)
	default:
		s["type"] = "string"
		if len(f.enum) > 0 {
			s["enum"] = f.enum
		}
	}
	return s
}

// pattern returns the regular expression for a type with a unit.
func pattern(t reflect.Type) string {
	switch t {
	case reflect.TypeFor[Size]():
		return `^[0-9]+ ?([KMGT]i)?B$`
	case reflect.TypeFor[Share]():
		return `^[0-9.]+ ?%?$`
	}
	return `^([0-9]+d)?([0-9.]+(ns|us|µs|ms|s|m|h))*$`
}
