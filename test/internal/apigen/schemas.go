package main

import (
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
)

// publishedNames has the schemas whose names differ from those of their Go types. Users generate clients
// from the description, so a schema's name is permanent.
var publishedNames = map[string]string{
	"adminapi.Error":           "ErrorDetail",
	"adminapi.ErrorBody":       "Error",
	"adminapi.PutFirewallSpec": "FirewallChange",
	"serverentry.Input":        "EntryInput",
	"serverentry.Plan":         "EntryPlan",
	"serverentry.Setting":      "EntrySetting",
	"serverentry.Variant":      "EntryVariant",
}

// encodedTypes has the schemas of the types that encode themselves.
var encodedTypes = map[string]mapping{
	"adminapi.Time":         {{"type", "string"}, {"format", "date-time"}},
	"time.Time":             {{"type", "string"}, {"format", "date-time"}},
	"adminapi.Duration":     reference("schemas", "Duration"),
	"json.RawMessage":       {},
	"record.JSONText":       {},
	"record.ServerDocument": {{"type", "object"}},
}

func schemaName(declared *types.TypeName) string {
	if name, ok := publishedNames[qualifiedName(declared.Type())]; ok {
		return name
	}
	return declared.Name()
}

// A schemaSet converts Go types to JSON schemas, and collects the named schemas that they refer to.
type schemaSet struct {
	*api
	named  map[string]mapping
	owners map[string]*types.TypeName
	errors []error
}

func newSchemaSet(a *api) *schemaSet {
	return &schemaSet{api: a, named: make(map[string]mapping), owners: make(map[string]*types.TypeName)}
}

func (s *schemaSet) fail(pos token.Pos, format string, args ...any) {
	s.errors = append(s.errors, s.errorAt(pos, format, args...))
}

// of returns the schema of t, which the source uses at pos.
func (s *schemaSet) of(t types.Type, pos token.Pos) mapping {
	t = dereference(t)
	if schema, ok := encodedTypes[qualifiedName(t)]; ok {
		return slices.Clone(schema)
	}
	if hasMethod(t, "MarshalJSON") {
		s.fail(pos, "%s has its own JSON form; add its schema to encodedTypes in test/internal/apigen", t)
	}
	if hasMethod(t, "MarshalText") {
		return mapping{{"type", "string"}}
	}
	switch t.Underlying().(type) {
	case *types.Struct, *types.Map:
		if declared := declarationOf(t); declared != nil && declared.Exported() && pageItem(t) == nil {
			return s.refer(declared)
		}
	}
	return s.structure(t, pos)
}

// refer adds a named schema, and returns a reference to it.
func (s *schemaSet) refer(declared *types.TypeName) mapping {
	name := schemaName(declared)
	switch owner := s.owners[name]; owner {
	case nil:
		s.owners[name] = declared
		schema := s.structure(declared.Type(), declared.Pos())
		if description := s.describeType(declared); description != "" {
			schema = slices.Insert(schema, 1, member{"description", description})
		}
		s.named[name] = schema
	case declared:
	default:
		s.fail(declared.Pos(), "%s has the same name as %s; rename it", declared.Type(), owner.Type())
	}
	return reference("schemas", name)
}

// structure returns the schema of the underlying type of t.
func (s *schemaSet) structure(t types.Type, pos token.Pos) mapping {
	switch underlying := t.Underlying().(type) {
	case *types.Struct:
		return s.object(fieldsOf(t, "json"), requiredByEmbedding(t))
	case *types.Map:
		return mapping{{"type", "object"}, {"additionalProperties", s.of(underlying.Elem(), pos)}}
	case *types.Slice:
		if isBytes(underlying) {
			return mapping{{"type", "string"}, {"format", "byte"}}
		}
		return mapping{{"type", "array"}, {"items", s.of(underlying.Elem(), pos)}}
	case *types.Array:
		return mapping{{"type", "array"}, {"items", s.of(underlying.Elem(), pos)}}
	case *types.Interface:
		return mapping{}
	case *types.Basic:
		switch info := underlying.Info(); {
		case info&types.IsString != 0:
			return mapping{{"type", "string"}}
		case info&types.IsBoolean != 0:
			return mapping{{"type", "boolean"}}
		case info&types.IsInteger != 0:
			return mapping{{"type", "integer"}}
		case info&types.IsFloat != 0:
			return mapping{{"type", "number"}}
		}
	}
	s.fail(pos, "cannot describe %s; check that the type exists, and that readPackages has its package in test/internal/apigen", t)
	return mapping{}
}

// requiredByEmbedding returns the optional fields of embedded structs that t always sets.
func requiredByEmbedding(t types.Type) []string {
	var names []string
	for _, f := range ownFields(t) {
		names = append(names, strings.Fields(f.tag.Get("required"))...)
	}
	return names
}

func (s *schemaSet) object(fields []field, alsoRequired []string) mapping {
	var required []any
	var properties mapping
	for _, f := range fields {
		name := f.nameIn("json")
		if f.required() || slices.Contains(alsoRequired, name) {
			required = append(required, name)
		}
		property := s.ofField(f)
		_, pointer := f.Type().(*types.Pointer)
		nullable := f.hasOption("nullable") || pointer && !f.omitsZero()
		if simple, ok := property.get("type").(string); ok && nullable {
			property.set("type", []any{simple, "null"})
		}
		property.describe(s.describeField(f))
		properties.set(name, property)
	}
	schema := mapping{{"type", "object"}}
	if required != nil {
		schema.set("required", required)
	}
	schema.set("properties", properties)
	return schema
}

// ofField returns the schema of a field's type, with the constraints from its tags.
func (s *schemaSet) ofField(f field) mapping {
	schema := s.of(f.Type(), f.Pos())
	items, isList := schema.get("items").(mapping)
	// setScalar sets a keyword that applies to the items of a list.
	setScalar := func(key string, value any) {
		if !isList {
			schema.set(key, value)
			return
		}
		items.set(key, value)
		schema.set("items", items)
	}
	if values := enumOf(f); values != nil {
		setScalar("enum", values)
	}
	for option := range strings.FieldsSeq(f.tag.Get("schema")) {
		key, value, _ := strings.Cut(option, "=")
		switch key {
		case "required", "optional", "nullable", "readOnlyInForms":
		case "readOnly", "writeOnly":
			schema.set(key, true)
		case "secret":
			schema.set("writeOnly", true)
		case "minItems", "maxItems":
			schema.set(key, number(value))
		case "minimum", "maximum", "maxLength":
			setScalar(key, number(value))
		case "object":
			setScalar("type", "object")
			setScalar("additionalProperties", true)
		case "format", "pattern":
			setScalar(key, value)
		case "default":
			if schema.get("type") == "string" {
				schema.set(key, value)
			} else {
				schema.set(key, number(value))
			}
		default:
			s.fail(f.Pos(), "unknown option %s in the schema tag; see docs/internals/admin-api.md", option)
		}
	}
	return schema
}

// enumOf returns the values in the enum tag, or nil.
func enumOf(f field) []any {
	list, ok := f.tag.Lookup("enum")
	if !ok {
		return nil
	}
	var values []any
	for value := range strings.SplitSeq(list, ",") {
		values = append(values, value)
	}
	return values
}

// components returns the named schemas in order. Those for which closed is true reject unknown fields.
func (s *schemaSet) components(closed func(name string) bool) mapping {
	var all mapping
	for _, name := range slices.Sorted(maps.Keys(s.named)) {
		schema := s.named[name]
		if closed(name) && schema.get("properties") != nil {
			schema.set("additionalProperties", false)
		}
		all.set(name, schema)
	}
	return all
}

func hasMethod(t types.Type, name string) bool {
	method, _, _ := types.LookupFieldOrMethod(t, true, nil, name)
	return method != nil
}

func isBytes(t types.Type) bool {
	slice, ok := t.Underlying().(*types.Slice)
	return ok && types.Identical(slice.Elem(), types.Typ[types.Byte])
}
