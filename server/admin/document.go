package admin

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A document is a decoded adminapi.Document.
type document struct {
	adminapi.Document // Name is canonical after kind.resolve
	kind              *kind
	spec              any // a result of kind.New

	// These fields are set while the document is planned.
	changed   bool
	inactive  bool     // it has expired or was revoked, so it is not applied
	restricts []string // see record.Ownership
}

func (d *document) id() record.ObjectID { return record.ObjectID{Kind: d.Kind, Name: d.Name} }

// wrap prefixes the message of err with the position and the name of d.
func (d *document) wrap(err error) error {
	if err == nil {
		return nil
	}
	return prefixed(strings.TrimPrefix(d.Source+": "+d.id().String(), ": "), err)
}

// prefixed returns err with a prefix on its message, and without the revision of a single record.
func prefixed(prefix string, err error) error {
	e := *fault.As(err)
	e.Message, e.Details = prefix+": "+e.Message, maps.Clone(e.Details)
	if e.Details["revision"] != "" {
		delete(e.Details, "revision")
		e.Hint = ""
	}
	return &e
}

// isStoredAs reports whether d is exactly the export of o, which can be nil.
func (d *document) isStoredAs(o *stored) bool {
	if o == nil || d.Secret != "" {
		return false
	}
	spec, _ := json.Marshal(d.spec) // wire types always encode
	return bytes.Equal(spec, o.spec)
}

// decodeDocuments decodes the specs of list, and rejects two documents with the same kind and name.
func decodeDocuments(kinds []*kind, list []adminapi.Document) ([]*document, error) {
	documents, seen := make([]*document, len(list)), make(documentSet)
	for i, given := range list {
		d := &document{Document: given}
		d.Source = cmp.Or(d.Source, fmt.Sprintf("documents[%d]", i))
		err := d.decode(kinds)
		if err == nil && d.kind.Naming != adminapi.NamedBySpec {
			err = seen.add(d)
		}
		if err != nil {
			return nil, d.wrap(err)
		}
		documents[i] = d
	}
	return documents, nil
}

func (d *document) decode(kinds []*kind) (err error) {
	if d.kind, err = kindNamed(kinds, d.Kind); err != nil {
		d.Kind, d.Name = "invalid document", ""
		return err
	}
	switch {
	case d.kind.Naming == adminapi.NamedBySpec:
		d.Name = ""
	case d.kind.Naming == adminapi.Named && d.Name == "":
		return fault.New(fault.Invalid, "name is missing")
	case d.kind.Naming == adminapi.Singleton && d.Name != "":
		d.Name = ""
		return fault.New(fault.Invalid, "must not have a name, because a cluster has only one").WithHint("remove the name")
	}
	var keys map[string]json.RawMessage
	if json.Unmarshal(d.Spec, &keys) != nil || keys == nil {
		return fault.New(fault.Invalid, "spec is missing, or is not an object")
	}
	for _, key := range d.kind.Required {
		if keys[key] == nil {
			return fault.New(fault.Invalid, "spec.%s is missing", key)
		}
	}
	d.spec = d.kind.New()
	return decodeJSON(d.Spec, d.spec)
}

// checkSecret returns an error unless d has a secret exactly if its spec refers to one.
func (d *document) checkSecret() error {
	spec, ok := d.spec.(adminapi.SecretSpec)
	if !ok {
		if d.Secret != "" {
			return fault.New(fault.Invalid, "this kind has no secret")
		}
		return nil
	}
	if field, file, env := spec.SecretSource(); file+env != "" && d.Secret == "" {
		return fault.New(fault.Invalid, "the secret is missing").
			WithHint("nodes do not read %[1]s_file or %[1]s_env for a request; send the value in the document's secret field", field)
	}
	return nil
}

// A documentSet holds documents by the object that they declare.
type documentSet map[record.ObjectID]*document

func (s documentSet) add(d *document) error {
	if first := s[d.id()]; first != nil {
		return fault.New(fault.Invalid, "it is declared twice").WithHint("the first declaration is at %s; remove one of them", first.Source)
	}
	s[d.id()] = d
	return nil
}

// CheckDocuments reports the first error in documents that does not depend on a cluster. It needs
// no secrets.
func CheckDocuments(list []adminapi.Document) error {
	documents, err := decodeDocuments(allKinds(), list)
	if err != nil {
		return err
	}
	rules := make(documentSet)
	for _, d := range documents {
		switch spec := d.spec.(type) { // without a cluster, only equal spellings are found
		case *adminapi.GrantSpec:
			d.Name = record.GrantName(spec.Role, withKind(spec.Subject))
		case *adminapi.BlockSpec:
			d.Name = withKind(spec.Subject)
		}
		if err := cmp.Or(d.kind.check(d), rules.add(d)); err != nil {
			return d.wrap(err)
		}
	}
	return nil
}

// offlineSubject is like nameResolver.resolveSubject without a cluster. It returns a stand-in for
// the names that only a cluster can resolve.
func offlineSubject(field, text string) (string, error) {
	if name, ok := strings.CutPrefix(text, tokenPrefix); ok {
		return tokenUser(name), withField(field, record.ValidTokenName(name))
	}
	s, err := record.ParseSubject(withKind(text))
	return s.String(), withField(field, err)
}

// offlinePattern is like nameResolver.pattern without a cluster. Any valid name can be a server.
func offlinePattern(field, text string) (string, error) {
	name := strings.TrimPrefix(text, "!")
	p, err := record.ParseResource(name)
	switch {
	case strings.Contains(name, "__") && !strings.Contains(name, "/"):
		p, err = emptyEdition().Pattern(name)
	case err != nil && record.ValidAlias(name) == nil:
		p, err = serverNamed(name), nil
	}
	return strings.TrimSuffix(text, name) + p.String(), withField(field, err)
}

// resolveEach returns the results of resolve for a list of names.
func resolveEach(field string, texts []string, resolve func(field, text string) (string, error)) (list []string, err error) {
	for i, text := range texts {
		if text, err = resolve(fmt.Sprintf("%s[%d]", field, i), text); err != nil {
			return nil, err
		}
		list = append(list, text)
	}
	return list, nil
}
