package record

import (
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Kinds lists the kinds that are stored as Objects, in the order in which an apply creates them. To
// add a kind, see docs/internals/checklists.md. Only tests modify Kinds.
var Kinds = []*Kind{GuardrailKind, ListingKind, SourceKind}

// A Kind declares a type of configuration object. Its storage, routes, permissions, audit events,
// commands and schema are derived from the declaration.
type Kind struct {
	ID      uint16      // part of the stored key, from 1 to 1000; never reused
	Name    string      // such as "guardrail": in files, access patterns and messages
	Plural  string      // such as "guardrails": in routes, permissions and commands
	Summary string      // one sentence, for help text and the schema
	Example string      // a valid spec in JSON, for the schema and the contract test
	Max     uint64      // maximum number of objects in a scope
	Since   uint32      // first cluster version that supports the kind
	New     func() Spec // returns a pointer to an empty spec

	Traits
	References []string // the kinds that a ReferringSpec can refer to

	// Confined allows delegated administrators to write objects of this kind. Set it only if an
	// object cannot affect the servers or users of another team.
	Confined bool
}

// A Spec is the part of an object that a user writes. One struct, with CBOR and JSON tags, is the
// stored form, the API body and the YAML document. Viewers can read it, so it must refer to a
// credential instead of holding a secret.
type Spec interface {
	// Validate reports every error that does not depend on other state.
	Validate() error
}

// A NamingSpec is a Spec that names subjects or resources. The admin API replaces short forms, such
// as crm__search, with canonical text before it validates the spec.
type NamingSpec interface {
	Spec
	Names() (subjects, resources []*string)
}

// A ReferringSpec is a Spec that needs other objects, such as a credential. An apply rejects a
// reference to an object that does not exist.
type ReferringSpec interface {
	Spec
	References() []ObjectID
}

// KindByID returns the kind with the given ID, or nil.
func KindByID(id uint16) *Kind { return findKind(func(k *Kind) bool { return k.ID == id }) }

// KindByName returns the kind with the given name, or nil.
func KindByName(name string) *Kind { return findKind(func(k *Kind) bool { return k.Name == name }) }

func findKind(matches func(*Kind) bool) *Kind {
	if i := slices.IndexFunc(Kinds, matches); i >= 0 {
		return Kinds[i]
	}
	return nil
}

// ValidName returns an error if name is not a valid name for an object of kind k.
func (k *Kind) ValidName(name string) error { return validName(k.Name, name) }

// An Object is the stored form of a named Spec.
type Object struct {
	Kind     uint16  `cbor:"1,keyasint" merge:"rewound"`
	Name     string  `cbor:"2,keyasint" merge:"rewound"`
	Spec     []byte  `cbor:"3,keyasint" merge:"merged"`            // encoded by Encode
	Created  LogTime `cbor:"4,keyasint,omitempty" merge:"rewound"` // set when applied
	Updated  LogTime `cbor:"5,keyasint,omitempty" merge:"rewound"` // set when applied
	Revision uint64  `cbor:"6,keyasint,omitempty" merge:"rewound"` // set when applied
}

// Decode returns the spec of o.
func (o *Object) Decode() (Spec, error) {
	k := KindByID(o.Kind)
	if k == nil {
		return nil, fault.New(fault.Invalid, "unknown object kind %d", o.Kind)
	}
	spec := k.New()
	if err := Decode(o.Spec, spec); err != nil {
		return nil, fault.New(fault.Invalid, "invalid %s: %v", k.Name, err)
	}
	return spec, nil
}

// Validate reports the errors in o.
func (o *Object) Validate() error {
	spec, err := o.Decode()
	if err != nil {
		return err
	}
	p := problems{noun: KindByID(o.Kind).Name}
	p.name("name", o.Name, MaxName)
	p.size("spec", o)
	if err := p.err(); err != nil {
		return err
	}
	return spec.Validate()
}
