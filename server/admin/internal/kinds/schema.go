package kinds

import (
	"cmp"
	"context"
	"encoding/json"
	"reflect"
	"strings"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// DocumentSchema returns a JSON Schema for one configuration document of any kind.
func DocumentSchema() ([]byte, error) {
	kind := &jsonschema.Schema{Type: "string"}
	root := &jsonschema.Schema{
		Schema: "https://json-schema.org/draft/2020-12/schema", Title: "mcpraft configuration document", Type: "object",
		Properties:           map[string]*jsonschema.Schema{"kind": kind, "name": {Type: "string"}, "spec": {Type: "object"}},
		Required:             []string{"kind", "spec"},
		AdditionalProperties: &jsonschema.Schema{Not: new(jsonschema.Schema)},
	}
	for _, k := range adminapi.DocumentKinds() {
		spec, err := specSchema(k)
		if err != nil {
			return nil, err
		}
		eachProperty(spec, "", func(_ string, p *jsonschema.Schema) {
			if p.Enum != nil {
				p.Enum = append(p.Enum, "") // an empty value selects the default
			}
			if p = cmp.Or(p.Items, p); p.Format == "duration" { // validators would require ISO 8601
				p.Format, p.Description = "", strings.TrimSpace("A duration, such as 30s, 5m or 24h. "+p.Description)
			}
		})
		then := &jsonschema.Schema{Properties: map[string]*jsonschema.Schema{"spec": spec}}
		if k.Naming == adminapi.Named {
			then.Required = []string{"name"}
		}
		kind.Enum = append(kind.Enum, k.Name)
		root.AllOf = append(root.AllOf, &jsonschema.Schema{
			If:   &jsonschema.Schema{Properties: map[string]*jsonschema.Schema{"kind": {Const: new(any(k.Name))}}, Required: []string{"kind"}},
			Then: then,
		})
	}
	return json.MarshalIndent(root, "", "  ")
}

// specSchema returns the annotated schema of a kind's spec.
func specSchema(k adminapi.DocumentKind) (*jsonschema.Schema, error) {
	spec, err := jsonschema.ForType(reflect.TypeOf(k.New()).Elem(), &jsonschema.ForOptions{TypeSchemas: map[reflect.Type]*jsonschema.Schema{
		reflect.TypeFor[adminapi.Duration](): {Type: "string", Format: "duration"},
		reflect.TypeFor[adminapi.Time]():     {Type: "string", Format: "date-time"},
		reflect.TypeFor[notation.Duration](): {Type: "string", Format: "duration"},
		reflect.TypeFor[notation.Size]():     {Type: "string"},

		reflect.TypeFor[record.ServerDocument]():      {Type: "object"},
		reflect.TypeFor[json.RawMessage]():            {Type: "object"},
		reflect.TypeFor[map[string]record.JSONText](): {Type: "object"},
	}})
	if err != nil {
		return nil, err
	}
	spec.Description, spec.Required = k.Summary, k.Required
	if login := spec.Properties["login"]; login != nil {
		login.Required = nil // all of its settings have defaults
	}
	if k.Name == record.KindToken {
		spec.Properties["user"].Required = []string{"subject"}
	}
	declared := record.KindByName(k.Name)
	if declared != nil {
		spec.Examples = []any{json.RawMessage(declared.Example)}
	}
	annotate(spec, reflect.TypeOf(k.New()), false)
	eachProperty(spec, "", func(path string, p *jsonschema.Schema) {
		if p.Title == "" && declared != nil {
			name := strings.ReplaceAll(path[strings.LastIndex(path, ".")+1:], "_", " ")
			p.Title = strings.ToUpper(name[:1]) + name[1:]
		}
	})
	return spec, nil
}

// eachProperty calls visit for the properties of s at every depth, with their paths. A path joins
// the names of nested properties with dots, also through lists.
func eachProperty(s *jsonschema.Schema, prefix string, visit func(path string, p *jsonschema.Schema)) {
	for name, p := range cmp.Or(s.Items, s).Properties {
		visit(prefix+name, p)
		eachProperty(p, prefix+name+".", visit)
	}
}

var namings = map[adminapi.Naming]string{adminapi.Named: "named", adminapi.NamedBySpec: "by_spec", adminapi.Singleton: "singleton"}

// listKinds describes the kinds that this binary supports. It reads no state.
func listKinds(_ context.Context, _ *operation.Call, r *adminapi.KindsRequest) (page adminapi.Page[adminapi.KindInfo], info adminapi.Info, err error) {
	for _, k := range adminapi.DocumentKinds() {
		item := adminapi.KindInfo{Kind: k.Name, Summary: k.Summary, Naming: namings[k.Naming]}
		if declared := record.KindByName(k.Name); declared != nil {
			item.Plural = declared.Plural
		}
		if !r.Brief {
			if item.Schema, err = formSchema(k); err != nil {
				return page, info, err
			}
		}
		page.Items = append(page.Items, item)
	}
	return page, info, nil
}

// formSchema returns the schema of a kind's spec with a single type for each property. A form omits
// an empty field instead of sending null.
func formSchema(k adminapi.DocumentKind) (json.RawMessage, error) {
	spec, err := specSchema(k)
	if err != nil {
		return nil, err
	}
	eachProperty(spec, "", func(_ string, p *jsonschema.Schema) {
		if len(p.Types) == 2 && p.Types[0] == "null" {
			p.Type, p.Types = p.Types[1], nil
		}
	})
	return json.Marshal(spec)
}
