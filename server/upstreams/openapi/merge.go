package openapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// maxParts limits the schemas that apply to one value through $ref and allOf.
const maxParts = 256

var jsonTypes = []string{"object", "array", "string", "integer", "number", "boolean", "null"}

// A merged holds all schemas that apply to one value, from the most to the least specific. A valid
// value satisfies each of them, so using the keyword of only one never excludes a valid value.
type merged struct {
	parts   []node
	visited []node // also has the references, whose annotations always apply
}

// An object holds the merged properties of an object.
type object struct {
	properties map[string][]node
	required   []string
}

// merge follows $ref and allOf. After an error, the result is incomplete.
func (d *Document) merge(schemas ...node) (*merged, error) {
	m := new(merged)
	for pending := slices.Clone(schemas); len(pending) > 0; pending = pending[1:] {
		s := pending[0]
		if !s.isMap() || slices.Contains(m.visited, s) {
			continue
		}
		if m.visited = append(m.visited, s); len(m.visited) > maxParts {
			return m, fmt.Errorf("a schema combines more than %d schemas", maxParts)
		}
		if s.reference() != "" {
			target, err := s.follow()
			if err != nil {
				return m, err
			}
			if pending = append(pending, target); !d.modern {
				continue
			}
		}
		m.parts = append(m.parts, s)
		bases := slices.Collect(s.get("allOf").elements())
		slices.Reverse(bases) // by convention, later entries refine earlier entries
		pending = append(pending, bases...)
	}
	return m, nil
}

// unwrap is like merge, but also looks through an anyOf that only adds null, with which FastAPI marks an
// optional value. Writing the schema reports errors.
func (d *Document) unwrap(schemas ...node) *merged {
	m, _ := d.merge(schemas...)
	if alternatives := m.alternatives(); len(alternatives) == 1 {
		m, _ = d.merge(append(slices.Clone(schemas), alternatives...)...)
	}
	return m
}

// allowsNull reports whether schemas declare null as a value.
func (d *Document) allowsNull(schemas []node) bool {
	m, _ := d.merge(schemas...)
	declared := slices.Collect(cmp.Or(m.first("oneOf"), m.first("anyOf")).elements())
	return len(declared) > len(m.alternatives()) || m.isNullable() || slices.Contains(m.types(), "null")
}

// alternatives returns the alternatives of m other than null.
func (m *merged) alternatives() []node {
	return slices.DeleteFunc(slices.Collect(cmp.Or(m.first("oneOf"), m.first("anyOf")).elements()), func(alternative node) bool {
		return alternative.get("type").text() == "null"
	})
}

func (m *merged) all(keyword string) (values []node) {
	for _, part := range m.parts {
		if value := part.get(keyword); value.exists() {
			values = append(values, value)
		}
	}
	return values
}

func (m *merged) first(keyword string) node { return cmp.Or(m.all(keyword)...) }

func (m *merged) annotation(keyword string) node {
	for _, s := range m.visited {
		if value := s.get(keyword); value.exists() {
			return value
		}
	}
	return node{}
}

func (m *merged) isNullable() bool {
	return m.annotation("nullable").isTrue() || m.annotation("x-nullable").isTrue()
}

// types returns the allowed types, or nil if they are unrestricted or invalid.
func (m *merged) types() (types []string) {
	declared := m.first("type")
	names := declared.texts()
	if names == nil {
		names = []string{declared.text()}
	}
	if m.isNullable() {
		names = append(names, "null")
	}
	for _, name := range names {
		if name = strings.ToLower(name); !slices.Contains(jsonTypes, name) {
			return nil
		}
		if !slices.Contains(types, name) {
			types = append(types, name)
		}
	}
	return types
}

func (m *merged) isScalar() bool {
	types := m.types()
	return types != nil && !slices.Contains(types, "object") && !slices.Contains(types, "array")
}

func (m *merged) isFile() bool {
	raw := m.first("contentMediaType").exists() && !m.first("contentEncoding").exists()
	return raw || m.first("type").text() == "file" || m.first("format").text() == "binary"
}

func (m *merged) object() *object {
	o := &object{properties: map[string][]node{}}
	for _, part := range m.parts {
		o.required = append(o.required, part.get("required").texts()...)
		for name, schema := range part.get("properties").resolved().members() {
			o.properties[name] = append(o.properties[name], schema)
		}
	}
	return o
}
