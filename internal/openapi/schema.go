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
	document *Document
	brief    bool          // shorten descriptions and omit long enums
	budget   int           // bytes left; it ends the expansion of references early
	active   map[node]bool // the schemas around the current schema, to cut cycles
	err      error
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
func (w *schemaWriter) input(in *input, levels int) (s schema) {
	description := in.description
	switch {
	case in.In == rest.InBody && rest.MediaOf(in.ContentType) == rest.Text:
		s, description = schema{"type": "string"}, "The request body as "+in.ContentType+". "+description
	case in.In == rest.InPath && !in.schema.exists():
		s = schema{"type": "string"}
	case in.fields != nil:
		s = schema{}
		w.addProperties(s, swaggerForm(in.fields), levels, in.omitted)
	default:
		s = w.write([]node{in.schema}, levels, in.omitted)
	}
	if isForm(in.ContentType) {
		s["type"] = "object"
	}
	if levels > 0 {
		w.describe(s, description)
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
	if levels <= 0 || w.active[identity] {
		return s
	}
	w.active[identity] = true
	defer delete(w.active, identity)

	w.describe(s, m.annotation("description").text())
	w.addValues(s, m)
	addConstraints(s, m)
	if items := m.all("items"); items != nil && !m.first("prefixItems").exists() {
		s["items"] = w.write(items, levels-1, nil)
	}
	omitted = w.addProperties(s, m.object(), levels, omitted)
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
		sources := o.properties[name]
		switch {
		case w.err != nil:
			return omitted
		case slices.Contains(omitted, name):
			continue
		case !isLegible(name) || w.merge(sources).annotation("readOnly").isTrue():
			omitted = append(slices.Clip(omitted), name)
			continue
		case rest.IsName(name):
			properties[name] = w.write(sources, levels-1, nil)
		default:
			patterns["^"+regexp.QuoteMeta(name)+"$"] = w.write(sources, levels-1, nil)
		}
		w.spend(len(name))
	}
	if len(properties) > 0 {
		s["properties"] = properties
	}
	if len(patterns) > 0 {
		s["patternProperties"] = patterns
	}
	required := slices.DeleteFunc(o.required, func(name string) bool { return !isLegible(name) || slices.Contains(omitted, name) })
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
	var alternatives []schema
	for source := range list.elements() {
		alternative := w.write([]node{source}, levels-1, omitted)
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
		s["additionalProperties"] = w.write([]node{additional}, levels-1, nil)
	case additional.text() == "false":
		s["additionalProperties"] = false
	}
}
