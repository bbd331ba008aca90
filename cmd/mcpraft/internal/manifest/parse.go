package manifest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/strictyaml"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// rules reject the empty values that would silently widen a rule. The key "" stands for the values
// of a map, such as metadata.
var rules = strictyaml.Rules{
	EmptyLists: []string{"rules", "items", "cache"},
	Switches:   []string{"pin", "require_sandbox"},
	Prose:      []string{"description", "reason", "title", "instructions", "comment", "contact", ""},
}

// A Set holds parsed documents without their secrets.
type Set struct {
	Documents []adminapi.Document
	secrets   []secretRef
	suspects  []suspectName
	patches   bool // see ParsePatches
}

// Parse returns the documents in files. A file without documents is an error, because it is more
// likely truncated than meant to be empty.
func Parse(files []File) (*Set, error) { return parseInto(new(Set), files) }

func parseInto(s *Set, files []File) (*Set, error) {
	kinds := adminapi.DocumentKinds()
	for _, f := range files {
		nodes, err := strictyaml.ParseAll(f.Data)
		if err != nil {
			return nil, strictyaml.Fault(f.Name, err)
		}
		if len(nodes) == 0 {
			return nil, fault.New(fault.Invalid, "%s has no documents", f.Name).WithHint("add a document, or remove the file; to remove all objects of an owner, apply a file with []")
		}
		if len(files) > 1 && isKustomization(&f, nodes) {
			continue
		}
		for _, n := range flatten(nodes) {
			if err := s.add(kinds, &f, n); err != nil {
				return nil, strictyaml.Fault(f.Name, err)
			}
		}
	}
	return s, nil
}

// isKustomization reports whether f is the file with which Kustomize packs the other files. It
// checks the content too, because ignoring a document could prune its object.
func isKustomization(f *File, nodes []*strictyaml.Node) bool {
	return strings.HasPrefix(filepath.Base(f.Name), "kustomization.") && len(nodes) == 1 && nodes[0].Get("configMapGenerator") != nil
}

// flatten replaces each list of documents, as export -o json writes, with its items.
func flatten(nodes []*strictyaml.Node) (documents []*strictyaml.Node) {
	isEmpty := func(n *strictyaml.Node) bool { return n.Kind == strictyaml.Null } // a converted trailing ---
	for _, n := range nodes {
		if n.Kind == strictyaml.List {
			documents = append(documents, slices.DeleteFunc(n.Items, isEmpty)...)
		} else {
			documents = append(documents, n)
		}
	}
	return documents
}

func (s *Set) add(kinds []adminapi.DocumentKind, f *File, n *strictyaml.Node) error {
	if n.Get("spec") == nil && (n.Get("apiVersion") != nil || strings.HasPrefix(filepath.Base(f.Name), "kustomization.")) {
		return errorAt(n, "move it out of the directory, or name the files to apply with -f", "the document is for Kubernetes, Kustomize or Helm, not for mcpraft")
	}
	if n.Get("openapi") != nil || n.Get("swagger") != nil {
		return errorAt(n, "replace it with the output of: mcpraft upstreams add NAME --openapi FILE --print", "the document is an OpenAPI description, not a configuration document")
	}
	var head struct {
		Kind, Name string
		Spec       any
	}
	if err := rules.Decode(n, &head); err != nil {
		return err
	}
	at := slices.IndexFunc(kinds, func(k adminapi.DocumentKind) bool { return k.Name == head.Kind })
	node := n.Get("spec")
	switch {
	case head.Kind == "":
		return errorAt(n, "each document needs kind and spec, and most need name", "kind is missing")
	case at < 0:
		return errorAt(n.Get("kind"), adminapi.SuggestKind(head.Kind), "unknown kind %.80q", head.Kind)
	case node == nil:
		return errorAt(n, "check that the file is complete", "spec is missing")
	case node.Kind == strictyaml.Null:
		return errorAt(node, "check that the file is complete; for the defaults, write spec: {}", "spec has no value")
	}
	if inline := node.Get("secret"); inline != nil {
		return errorAt(inline, "use value_file or value_env, so that the secret stays out of the file", "%s is not allowed", inline.Path)
	}
	if s.patches {
		return s.addPatch(kinds[at], adminapi.Document{Kind: head.Kind, Name: head.Name, Source: position(f, n.Line)}, node)
	}
	spec := kinds[at].New()
	if err := rules.Decode(node, spec); err != nil {
		return err
	}
	for _, key := range kinds[at].Required {
		if node.Get(key) == nil {
			return errorAt(node, "", "%s.%s is missing", node.Path, key)
		}
	}
	s.addSuspects(f, node)
	if with, ok := spec.(adminapi.SecretSpec); ok {
		if field, file, env := with.SecretSource(); file+env != "" {
			line := cmp.Or(node.Get(field+"_file"), node.Get(field+"_env")).Line
			s.secrets = append(s.secrets, secretRef{document: len(s.Documents), source: position(f, line), field: field, dir: f.Dir, file: file, env: env})
		}
	}
	data, err := json.Marshal(spec)
	s.Documents = append(s.Documents, adminapi.Document{Kind: head.Kind, Name: head.Name, Spec: data, Source: position(f, n.Line)})
	return err
}

func position(f *File, line int) string { return f.Name + ", line " + strconv.Itoa(line) }

func errorAt(n *strictyaml.Node, hint, format string, args ...any) error {
	return &strictyaml.Error{Position: n.Position, Message: fmt.Sprintf(format, args...), Hint: hint}
}

// Format returns documents as a YAML stream.
func Format(documents []adminapi.Document) ([]byte, error) {
	var stream [][]byte
	for _, d := range documents {
		text, err := json.Marshal(d)
		if err == nil {
			text, err = cli.ToYAML(text)
		}
		if err != nil {
			return nil, err
		}
		stream = append(stream, text)
	}
	if len(stream) == 0 {
		return []byte("[]\n"), nil
	}
	return bytes.Join(stream, []byte("---\n")), nil
}
