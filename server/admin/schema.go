package admin

import (
	"encoding/json"
	"reflect"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// DocumentSchema returns a JSON Schema for one configuration document of any kind, for editors. It
// describes the structure; CheckDocuments also checks the values.
func DocumentSchema() ([]byte, error) {
	options := &jsonschema.ForOptions{TypeSchemas: map[reflect.Type]*jsonschema.Schema{
		reflect.TypeFor[adminapi.Duration](): {Type: "string", Description: "A duration, such as 30s, 5m or 24h."},
		reflect.TypeFor[adminapi.Time]():     {Type: "string", Format: "date-time"},
	}}
	kind := &jsonschema.Schema{Type: "string"}
	root := &jsonschema.Schema{
		Schema: "https://json-schema.org/draft/2020-12/schema", Title: "mcpraft configuration document", Type: "object",
		Properties:           map[string]*jsonschema.Schema{"kind": kind, "name": {Type: "string"}, "spec": {Type: "object"}},
		Required:             []string{"kind", "spec"},
		AdditionalProperties: &jsonschema.Schema{Not: new(jsonschema.Schema)},
	}
	for _, k := range adminapi.DocumentKinds() {
		spec, err := jsonschema.ForType(reflect.TypeOf(k.New()).Elem(), options)
		if err != nil {
			return nil, err
		}
		spec.Description, spec.Required = k.Summary, k.Required
		if login := spec.Properties["login"]; login != nil {
			login.Required = nil // all of its settings have defaults
		}
		if of := record.KindByName(k.Name); of != nil {
			spec.Examples = []any{json.RawMessage(of.Example)}
		}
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
