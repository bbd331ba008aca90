package openapi

import (
	"cmp"
	"errors"
	"maps"
	"regexp"
	"slices"

	"github.com/mcpraft/mcpraft/internal/rest"
)

// maxBrief limits each description in a schema that is too large.
const maxBrief = 120

var errSchemaSize = errors.New("its arguments are too large for a tool")

// A schema is JSON Schema 2020-12 without references.
type schema map[string]any

// A schemaWriter converts schemas. It omits every constraint that it cannot express, so its output
// accepts all valid values.
type schemaWriter struct {
	*conversion
	detail
	budget int           // bytes left; it ends the expansion of references early
	active map[node]bool // the schemas around the current schema, to cut cycles
	err    error

	// These locate the current schema.
	in             *input
	path           []string // names of fields, or rest.Each
	optionalParent string   // the outermost field that a call can omit
	alternatives   int      // the number of choices between several alternatives around it
	discriminated  node     // the alternative that gets its discriminator's values from the schema around it
}

// A detail limits how much of a schema is written.
type detail struct {
	levels         int
	optionalLevels int  // at and below an optional field
	brief          bool // shorten descriptions and omit long enums
}

func (c *conversion) newWriter(d detail, budget int) *schemaWriter {
	return &schemaWriter{conversion: c, detail: d, budget: budget, active: map[node]bool{}}
}

func (w *schemaWriter) spend(size int) {
	if w.budget -= size; w.budget < 0 {
		w.err = cmp.Or(w.err, errSchemaSize)
	}
}

func (w *schemaWriter) merge(schemas []node) *merged {
	m, err := w.document.merge(schemas...)
	w.err = cmp.Or(w.err, err, w.document.loader.ctx.Err())
	return m
}

// input returns the schema of an argument.
func (w *schemaWriter) input(in *input) (s schema) {
	description := in.description
	switch {
	case in.isText():
		s, description = schema{"type": "string"}, "The request body as "+in.ContentType+". "+description
	case in.In == rest.InPath && !in.schema.exists():
		s = schema{"type": "string"}
	default:
		s = w.value(in)
	}
	if isForm(in.ContentType) {
		s["type"] = "object"
	}
	if w.levels > 0 {
		w.describe(s, description)
	}
	return s
}

// value converts the declared schema of an input.
func (w *schemaWriter) value(in *input) schema {
	levels := w.levels
	if w.in = in; !in.Required && in.In != rest.InPath && in.In != rest.InBody { // descriptions often omit required for a body
		levels = min(levels, w.optionalLevels+1)
	}
	if in.fields == nil {
		return w.write([]node{in.schema}, levels, in.omitted)
	}
	s := schema{}
	w.addProperties(s, swaggerForm(in.fields), levels, in.omitted)
	return s
}

// each returns the schema of all elements or members of the current value.
func (w *schemaWriter) each(sources []node, levels int) schema {
	w.path = append(w.path, rest.Each)
	defer func() { w.path = w.path[:len(w.path)-1] }()
	return w.write(sources, levels-1, nil)
}

// field returns the schema of a field of the current value, or nil if clients do not set it.
func (w *schemaWriter) field(name string, sources []node, levels int, required bool) schema {
	parent := w.optionalParent
	w.path = append(w.path, name)
	defer func() { w.path, w.optionalParent = w.path[:len(w.path)-1], parent }()
	if s, fixed := w.fixField(sources, required); fixed {
		return s
	}
	if isList, isFile := w.in.files[name]; isFile && len(w.path) == 1 {
		return w.file(sources, isList)
	}
	if levels--; !required {
		levels = min(levels, w.optionalLevels)
	}
	if !required || len(w.Set) > 0 && w.document.allowsNull(sources) {
		w.optionalParent = cmp.Or(parent, name)
	}
	return w.write(sources, levels, nil)
}

// file returns the schema of a file in a multipart body.
func (w *schemaWriter) file(sources []node, isList bool) schema {
	s := schema{"type": "string", "contentEncoding": "base64"}
	w.describe(s, "A file's content in base64. "+w.merge(sources).annotation("description").text())
	if isList {
		return schema{"type": "array", "items": s}
	}
	return s
}

// write returns the schema of a value to which all sources apply, without the omitted properties.
// After the given number of levels, and in a cycle, a schema has only its type.
func (w *schemaWriter) write(sources []node, levels int, omitted []string) schema {
	s := schema{}
	if w.spend(len(`{},`)); w.err != nil {
		return s
	}
	m := w.merge(sources)
	w.addType(s, m.types())
	identity := cmp.Or(sources...).resolved()
	isAlternative := identity == w.discriminated
	if levels <= 0 || w.active[identity] {
		return s
	}
	w.active[identity] = true
	defer delete(w.active, identity)

	w.describe(s, m.annotation("description").text())
	w.addValues(s, m)
	addConstraints(s, m)
	if items := m.all("items"); items != nil && !m.first("prefixItems").exists() {
		s["items"] = w.each(items, levels)
	}
	omitted = w.addProperties(s, m.object(), levels, omitted)
	if len(m.alternatives()) == 0 && !isAlternative {
		w.discriminate(s, m, "")
	}
	if !w.addAlternatives(s, m, levels, omitted) && omitted == nil {
		w.addAdditional(s, m, levels)
	}
	return s
}

func (w *schemaWriter) addType(s schema, types []string) {
	if len(types) == 0 {
		return
	}
	w.spend(len(`"type":""`) + len(types[0]))
	if s["type"] = types; len(types) == 1 {
		s["type"] = types[0]
	}
	if slices.Contains(types, "array") {
		s["items"] = schema{}
	}
}

func (w *schemaWriter) describe(s schema, text string) {
	limit := maxDescription
	if w.brief {
		limit = maxBrief
	}
	if text = prose(text, limit); text != "" {
		replaced, _ := s["description"].(string)
		w.spend(len(text) - len(replaced))
		s["description"] = text
	}
}

// addProperties returns omitted with the other properties that s does not list. Model providers reject
// a property name such as @type, so it becomes a pattern that matches only that name.
func (w *schemaWriter) addProperties(s schema, o *object, levels int, omitted []string) []string {
	properties, patterns := schema{}, schema{}
	for _, name := range slices.Sorted(maps.Keys(o.properties)) {
		if w.err != nil {
			return omitted
		}
		var field schema
		switch sources := o.properties[name]; {
		case slices.Contains(omitted, name), w.merge(sources).annotation("readOnly").isTrue():
		case !isLegible(name):
			w.warn("the field %q is omitted: its name is too long or has invisible characters", label(name))
		default:
			field = w.field(name, sources, levels, slices.Contains(o.required, name))
		}
		switch {
		case field == nil:
			omitted = append(slices.Clip(omitted), name)
			continue
		case rest.IsName(name):
			properties[name] = field
		default:
			patterns["^"+regexp.QuoteMeta(name)+"$"] = field
		}
		if filename := w.in.Encoding[name].Filename; filename != "" && len(w.path) == 0 {
			properties[filename] = schema{"type": "string", "description": "The name of the file in " + name + ", with its extension."}
		}
		w.spend(len(name))
	}
	if len(properties) > 0 {
		s["properties"] = properties
	}
	if len(patterns) > 0 {
		s["patternProperties"] = patterns
	}
	required := slices.DeleteFunc(o.required, func(name string) bool {
		return !isLegible(name) || slices.Contains(omitted, name) || len(w.path) == 0 && isForm(w.in.ContentType) && w.repeatsCredential(rest.InBody, name)
	})
	if len(required) > 0 {
		s["required"] = sortedSet(required)
	}
	if omitted != nil {
		delete(s, "minProperties")
	}
	return omitted
}

// addAlternatives reports whether m has alternatives. oneOf becomes anyOf, because simplified
// alternatives can overlap.
func (w *schemaWriter) addAlternatives(s schema, m *merged, levels int, omitted []string) bool {
	list := cmp.Or(m.first("oneOf"), m.first("anyOf"))
	if !list.exists() || w.active[list] { // an alternative can extend the schema that lists it
		return list.exists()
	}
	w.active[list] = true
	defer delete(w.active, list)
	if len(m.alternatives()) > 1 {
		w.alternatives++
		defer func() { w.alternatives-- }()
	}
	var alternatives []schema
	for source := range list.elements() {
		if m.first("discriminator").exists() {
			w.discriminated = source.resolved()
		}
		alternative := w.write([]node{source}, levels-1, omitted)
		if reference := source.reference(); reference != "" {
			w.discriminate(alternative, m, reference)
		}
		if len(alternative) == 0 { // it allows everything
			return true
		}
		alternatives = append(alternatives, alternative)
	}
	if alternatives != nil && m.isNullable() {
		alternatives = append(alternatives, schema{"type": "null"})
	}
	if alternatives != nil {
		s["anyOf"] = alternatives
	}
	return true
}

// addAdditional adds additionalProperties, unless the value can have properties that s does not list.
func (w *schemaWriter) addAdditional(s schema, m *merged, levels int) {
	switch additional := m.first("additionalProperties"); {
	case m.first("patternProperties").exists() || m.first("discriminator").exists():
	case additional.isMap():
		s["additionalProperties"] = w.each([]node{additional}, levels)
	case additional.text() == "false":
		s["additionalProperties"] = false
	}
}
