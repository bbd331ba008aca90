package kinds

import (
	"maps"
	"slices"
	"testing"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/kit/samplekind"
)

func TestEveryPropertyOfEveryKindHasATitle(t *testing.T) {
	samplekind.Register(t)
	for _, k := range adminapi.DocumentKinds() {
		spec, err := specSchema(k)
		if err != nil {
			t.Fatal(err)
		}
		unused := maps.Clone(fieldInfos[k.Name])
		eachProperty(spec, "", func(path string, p *jsonschema.Schema) {
			if delete(unused, path); p.Title == "" {
				t.Errorf("%s: %s has no title", k.Name, path)
			}
			resolved, err := p.CloneSchemas().Resolve(&jsonschema.ResolveOptions{ValidateDefaults: true})
			if resolved == nil {
				t.Errorf("%s: %s: %v", k.Name, path, err)
			}
		})
		for path := range unused {
			t.Errorf("%s: the table names %s, which does not exist", k.Name, path)
		}
	}
	for name := range fieldInfos {
		if !slices.Contains(adminapi.DocumentKindNames(), name) {
			t.Errorf("the table names the kind %s, which does not exist", name)
		}
	}
}
