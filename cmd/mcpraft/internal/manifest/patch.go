package manifest

import (
	"encoding/json"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/strictyaml"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// ParsePatches is like Parse, for documents whose specs are JSON merge patches. Only a node can validate them.
func ParsePatches(files []File) (*Set, error) { return parseInto(&Set{patches: true}, files) }

// addPatch adds d, which lacks its spec.
func (s *Set) addPatch(kind adminapi.DocumentKind, d adminapi.Document, spec *strictyaml.Node) error {
	for n := range spec.All() {
		// A forgotten value must not remove a restriction.
		if n.Kind == strictyaml.Null && n.Text != "null" {
			return errorAt(n, "give a value, or write null to reset the field", "%s has no value", n.Path)
		}
	}
	d.Spec = spec.LowerBooleans().AppendJSON(nil)
	if with, ok := kind.New().(adminapi.SecretSpec); ok && json.Unmarshal(d.Spec, with) == nil {
		if field, file, env := with.SecretSource(); file+env != "" {
			return errorAt(spec, "apply the whole document, without --patch", "a patch cannot have %[1]s_file or %[1]s_env", field)
		}
	}
	s.Documents = append(s.Documents, d)
	return nil
}
