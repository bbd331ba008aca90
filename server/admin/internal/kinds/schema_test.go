package kinds

import (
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
		eachProperty(spec, "", func(path string, p *jsonschema.Schema) {
			if p.Title == "" {
				t.Errorf("%s: %s has no title; add a title tag to its field", k.Name, path)
			}
			resolved, err := p.CloneSchemas().Resolve(&jsonschema.ResolveOptions{ValidateDefaults: true})
			if resolved == nil {
				t.Errorf("%s: %s: %v", k.Name, path, err)
			}
		})
	}
}
