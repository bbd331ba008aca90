package manifest

import (
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/strictyaml"
	"github.com/mcpraft/mcpraft/internal/text/notation"
)

// A suspectName has stray white space, which is an error unless the cluster already stores that name.
type suspectName struct {
	text string
	err  error
}

func (s *Set) addSuspects(f *File, spec *strictyaml.Node) {
	for n := range spec.All() {
		// An API chooses the keys of its operations.
		if strings.HasPrefix(n.Path, spec.Path+".operations[") {
			continue
		}
		err := notation.CheckName(n.Text)
		if err == nil || !notation.IsNamePath(n.Path) {
			continue
		}
		hint := notation.RetypeHint + "; if the name is correct, use mcpraft apply with --force"
		located := errorAt(n, hint, "invalid %s: %v", n.Path, err)
		s.suspects = append(s.suspects, suspectName{n.Text, strictyaml.Fault(f.Name, located)})
	}
}

// CheckNames rejects stray white space in a name that a rule compares exactly, unless the JSON spec
// in stored has that name. A node makes this check for an apply.
func (s *Set) CheckNames(stored []byte) error {
	known := notation.NamesIn(stored)
	for _, suspect := range s.suspects {
		if !known[suspect.text] {
			return suspect.err
		}
	}
	return nil
}
