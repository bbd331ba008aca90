package arch

import (
	"strings"
	"testing"
)

// TestOnlyTheStrictReaderImportsYAML keeps every file that users write behind one set of rules.
func TestOnlyTheStrictReaderImportsYAML(t *testing.T) {
	const reader = "cmd/mcpraft/internal/strictyaml"
	for _, p := range packages(t) {
		if p.isTest() || p.name() == reader || p.name() == "server/upstreams/openapi" { // third parties write API descriptions
			continue
		}
		for _, imp := range p.Imports {
			if strings.Contains(imp, "yaml") && imp != module+"/"+reader {
				t.Errorf("%s imports %s: read and write YAML with %s", p.name(), imp, reader)
			}
		}
	}
}
