// Package samplekind declares a kind of configuration object for tests. It is also the template for
// a real kind. docs/internals/checklists.md lists the steps.
package samplekind

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// NoticeKind declares Notice.
var NoticeKind = &record.Kind{
	ID: 1000, Name: "notice", Plural: "notices", Max: 3, Since: 3,
	Summary: "A message for the users of some servers.",
	Example: `{"text":"Maintenance on Sunday","resources":["tool/crm/*"]}`,
	New:     func() record.Spec { return new(Notice) },

	Restore: record.RestoreReport, Access: record.EffectNone,
	References: []string{record.KindCredential},
}

// A Notice is a message for the users of some servers.
type Notice struct {
	Text       string   `cbor:"1,keyasint" json:"text" jsonschema:"The message."`
	Resources  []string `cbor:"2,keyasint,omitempty" json:"resources,omitempty"`
	Credential string   `cbor:"3,keyasint,omitempty" json:"credential,omitempty"`
}

// Validate implements record.Spec.
func (n *Notice) Validate() error {
	for _, text := range n.Resources {
		if _, err := record.ParseResource(text); err != nil {
			return fault.New(fault.Invalid, "invalid resources: %v", err)
		}
	}
	return record.ValidText("text", n.Text, record.MaxReason)
}

// Names implements record.NamingSpec.
func (n *Notice) Names() (subjects, resources []*string) {
	for i := range n.Resources {
		resources = append(resources, &n.Resources[i])
	}
	return nil, resources
}

// References implements record.ReferringSpec.
func (n *Notice) References() []record.ObjectID {
	if n.Credential == "" {
		return nil
	}
	return []record.ObjectID{{Kind: record.KindCredential, Name: n.Credential}}
}
