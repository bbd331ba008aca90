package main

import (
	_ "embed"
	"errors"
	"go/types"
	"maps"
	"slices"
	"strings"
)

// frame has the parts of the description that no Go type defines: the introduction, the health probes and
// the headers.
//
//go:embed frame.yaml
var frame string

// frameTypes lists the types that the frame refers to, and the published schemas that operations only embed.
var frameTypes = []string{"ErrorBody", "Health", "Names", "Receipt", "WorkLine", "AccessSettings", "FirewallSpec"}

const jsonType = "application/json"

func writeOpenAPI(a *api) ([]byte, error) {
	s := newSchemaSet(a)
	for _, name := range frameTypes {
		s.refer(a.pkg.Scope().Lookup(name).(*types.TypeName))
	}
	// Responses can gain fields, so only the schemas that no response uses are closed. Neither are the
	// parts of a body, which would reject each other's fields.
	for _, o := range a.operations {
		if o.result != nil {
			s.of(o.result, a.position(o))
		}
		if parts := bodyFields(o); len(parts) > 1 {
			s.body(o)
		}
	}
	open := maps.Clone(s.named)

	var paths mapping
	for _, o := range a.operations {
		path := strings.ReplaceAll(o.path, "...}", "}")
		item, _ := paths.get(path).(mapping)
		item.set(o.method, s.operation(o))
		if o.traits["patch"] {
			item.set("patch", s.patch(o))
		}
		paths.set(path, item)
	}
	if err := errors.Join(s.errors...); err != nil {
		return nil, err
	}
	var pathText, schemaText strings.Builder
	writeBlock(&pathText, paths, "  ")
	writeBlock(&schemaText, s.components(func(name string) bool { return open[name] == nil }), "    ")
	filled := strings.NewReplacer("  # PATHS\n", pathText.String(), "    # SCHEMAS\n", schemaText.String()).Replace(frame)
	return []byte("# " + notice + "\n" + filled), nil
}

func (s *schemaSet) operation(o *operation) mapping {
	text := paragraphs(o.comment)
	described := mapping{{"operationId", o.name}, {"tags", []any{o.tag}}, {"summary", text[0]}}
	described.describe(strings.Join(text[1:], "\n\n"))
	if parameters := s.parameters(o); parameters != nil {
		described.set("parameters", parameters)
	}
	if body := s.body(o); body != nil {
		described.set("requestBody", mapping{{"required", !o.traits["optionalBody"]}, {"content", content(jsonType, body)}})
	}
	status, response := s.response(o)
	described.set("responses", mapping{{status, response}, {"default", reference("responses", "Error")}})
	return described
}

// patch describes the PATCH form of a PUT.
func (s *schemaSet) patch(o *operation) mapping {
	put := s.operation(o)
	described := mapping{
		{"operationId", strings.Replace(o.name, ".put", ".patch", 1)},
		{"tags", put.get("tags")},
		{"summary", "Change some fields, and retain the others."},
		{"description", "This is a form of `" + o.name + "`, and requires the same permission. The node merges the " +
			"body into the stored object. Without If-Match, it repeats the merge after a concurrent change."},
	}
	parameters, _ := put.get("parameters").([]any)
	if !o.traits["conditional"] {
		parameters = append(parameters, reference("parameters", "IfMatch"))
	}
	described.set("parameters", parameters)
	body := mapping{
		{"type", "object"},
		{"description", "A JSON merge patch (RFC 7396) of the body of `" + o.name + "`. A null removes a field."},
		{"additionalProperties", true},
	}
	described.set("requestBody", mapping{{"required", true}, {"content", content(patchType, body)}})
	described.set("responses", put.get("responses"))
	return described
}

const patchType = "application/merge-patch+json"

func content(mediaType string, schema mapping) mapping {
	return mapping{{mediaType, mapping{{"schema", schema}}}}
}

// argumentsOf returns the fields of the request that have a tag, such as query.
func argumentsOf(o *operation, key string) []field {
	if o.request == nil || o.takesBody() {
		return nil
	}
	return slices.DeleteFunc(fieldsOf(dereference(o.request), key), func(f field) bool { return f.tagName(key) == "" })
}

func bodyFields(o *operation) []field {
	return argumentsOf(o, "body")
}

func (s *schemaSet) parameters(o *operation) []any {
	var list []any
	inPath := argumentsOf(o, "path")
	for i, name := range o.wildcards() {
		parameter := mapping{{"name", name}, {"in", "path"}, {"required", true}, {"schema", mapping{{"type", "string"}}}}
		if i < len(inPath) {
			parameter.set("schema", s.ofField(inPath[i]))
			parameter.describe(s.describeField(inPath[i]))
		}
		list = append(list, parameter)
	}
	inQuery := argumentsOf(o, "query")
	for i, f := range inQuery {
		name := f.tagName("query")
		sameName := func(other field) bool { return other.tagName("query") == name }
		if slices.ContainsFunc(inQuery[:i], sameName) {
			continue
		}
		parameter := mapping{{"name", name}, {"in", "query"}}
		if f.hasOption("required") {
			parameter.set("required", true)
		}
		parameter.set("schema", s.ofField(f))
		if qualifiedName(f.Type()) == "adminapi.Time" {
			// The node also accepts a duration, which means that long ago.
			parameter.set("schema", mapping{{"type", "string"}})
		}
		parameter.describe(s.describeField(f))
		list = append(list, parameter)
	}
	for _, name := range sharedParameters(o) {
		list = append(list, reference("parameters", name))
	}
	return list
}

// sharedParameters returns the parameters of the frame that o takes.
func sharedParameters(o *operation) []string {
	var names []string
	isRead := o.request != nil && embeds(dereference(o.request), "ReadOptions")
	if isRead || o.traits["takesReadOptions"] {
		names = append(names, "Consistency", "MinIndex", "Timeline", "MaxStaleness")
	}
	if o.traits["conditional"] {
		names = append(names, "IfMatch")
	}
	if o.traits["idempotent"] {
		names = append(names, "IdempotencyKey")
	}
	if o.traits["upgrades"] {
		names = append(names, "Upgrade")
	}
	return names
}

// body returns the schema of the request body, or nil.
func (s *schemaSet) body(o *operation) mapping {
	if o.takesBody() && o.request != nil {
		return s.of(o.request, s.position(o))
	}
	var parts []any
	for _, f := range bodyFields(o) {
		if f.Embedded() {
			parts = append(parts, s.of(f.Type(), f.Pos()))
		} else {
			parts = append(parts, s.object([]field{f}, nil))
		}
	}
	switch len(parts) {
	case 0:
		return nil
	case 1:
		return parts[0].(mapping)
	default:
		return mapping{{"allOf", parts}, {"unevaluatedProperties", false}}
	}
}

// response returns the status and the description of a successful response.
func (s *schemaSet) response(o *operation) (string, mapping) {
	if o.traits["upgrades"] {
		return "101", mapping{{"description", "The connection carries frames from now on."}}
	}
	if o.result == nil {
		var formats mapping
		for _, mediaType := range o.media {
			formats = append(formats, content(mediaType, rawSchema(mediaType))...)
		}
		return "200", mapping{{"description", "The content."}, {"content", formats}}
	}
	if o.traits["longRunning"] {
		return "200", mapping{
			{"description", "A stream of WorkLine objects. The result " + resultPhrase(o.result) + "."},
			{"content", content("application/x-ndjson", reference("schemas", "WorkLine"))},
		}
	}
	if qualifiedName(o.result) == "adminapi.Receipt" {
		return "200", reference("responses", "Receipt")
	}
	response := mapping{{"description", "The result."}, {"content", content(jsonType, s.of(o.result, s.position(o)))}}
	if o.traits["creates"] {
		return "201", response
	}
	return "200", response
}

func rawSchema(mediaType string) mapping {
	switch mediaType {
	case "text/plain":
		return mapping{{"type", "string"}}
	case jsonType:
		return mapping{}
	default:
		return mapping{{"type", "string"}, {"format", "binary"}}
	}
}

func resultPhrase(t types.Type) string {
	if item := pageItem(t); item != nil {
		return "has `items`, a list of " + schemaName(declarationOf(item))
	}
	if list, ok := t.(*types.Slice); ok {
		return "is a list of " + schemaName(declarationOf(list.Elem()))
	}
	return "is " + schemaName(declarationOf(t))
}
