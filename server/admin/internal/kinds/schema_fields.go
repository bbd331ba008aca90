package kinds

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/detect"
)

// annotate adds the labels, help, values and defaults of the fields of t to its schema, at every depth.
// The console generates its forms from them. docs/internals/admin-api.md describes the tags.
func annotate(s *jsonschema.Schema, t reflect.Type, readOnly bool) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return
	}
	properties := cmp.Or(s.Items, s).Properties
	for _, field := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		p := properties[name]
		if p == nil {
			continue
		}
		key := fieldKey(t, field)
		options := strings.Fields(field.Tag.Get("schema"))
		p.Title = field.Tag.Get("title")
		p.Description = cmp.Or(fieldHelp[key], p.Description)
		p.ReadOnly = readOnly || slices.Contains(options, "readOnly") || slices.Contains(options, "readOnlyInForms")
		p.WriteOnly = slices.Contains(options, "secret")
		p.Default = defaultOf(field, p)
		scalar := cmp.Or(p.Items, p)
		for _, value := range valuesOf(key, field) {
			scalar.Enum = append(scalar.Enum, value)
		}
		annotate(p, field.Type, p.ReadOnly)
	}
}

// fieldKey returns the key in fieldHelp of a field of t, which an embedded struct can declare.
func fieldKey(t reflect.Type, field reflect.StructField) string {
	for _, index := range field.Index[:len(field.Index)-1] {
		t = t.Field(index).Type
	}
	return t.String() + "." + field.Name
}

func defaultOf(field reflect.StructField, p *jsonschema.Schema) json.RawMessage {
	value := field.Tag.Get("default")
	if value == "" {
		return nil
	}
	if p.Type == "integer" {
		return json.RawMessage(value)
	}
	quoted, _ := json.Marshal(value) // a string always encodes
	return quoted
}

// valuesOf returns the valid values of a field, except for the empty string. For two fields, the package that
// implements the values lists them.
func valuesOf(key string, field reflect.StructField) []string {
	switch key {
	case "record.Guardrail.Detect":
		return detect.Names
	case "adminapi.UpstreamSpec.ProtocolVersion":
		names := []string{"auto"}
		for _, version := range mcp.Versions() {
			names = append(names, string(version))
		}
		return names
	}
	values := strings.Split(field.Tag.Get("enum"), ",")
	return slices.DeleteFunc(values, func(value string) bool { return value == "" })
}
