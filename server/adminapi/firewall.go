package adminapi

import (
	"fmt"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// Firewall actions.
const (
	Allow = "allow"
	Deny  = "deny"
)

// A FirewallRule allows or denies matching connections.
type FirewallRule struct {
	Protocol string `cbor:"1,keyasint" json:"protocol" title:"Protocol" enum:"tcp,udp,icmp"`

	// An address or a prefix, such as 10.1.0.0/16; empty matches any address.
	Source string `cbor:"2,keyasint,omitempty" json:"source,omitempty" title:"Source"`

	// The node's address or prefix; empty matches any address.
	Destination string `cbor:"3,keyasint,omitempty" json:"destination,omitempty" title:"Destination"`

	// One of mcp, admin, a number and a range such as 8000-8100; empty means mcp and admin for TCP, and all ports
	// for UDP.
	Port string `cbor:"4,keyasint,omitempty" json:"port,omitempty" title:"Port"`

	Action string `cbor:"5,keyasint" json:"action" title:"Action" enum:"allow,deny"`

	// At most 64 characters.
	Comment string `cbor:"6,keyasint,omitempty" json:"comment,omitempty" title:"Comment" schema:"maxLength=64"`
}

// A FirewallSpec is an ordered list of firewall rules. The first matching rule applies.
type FirewallSpec struct {
	// Applies to connections to the MCP and admin ports that match no rule.
	Default string `cbor:"10,keyasint,omitempty" json:"default" title:"Default action" default:"allow" enum:"allow,deny" schema:"optional default=allow"`

	// The first matching rule applies.
	Rules []FirewallRule `cbor:"11,keyasint,omitempty" json:"rules" title:"Rules" schema:"maxItems=1024"`
}

// A Firewall is the firewall configuration that is in effect.
type Firewall struct {
	FirewallSpec
	By *Principal `cbor:"12,keyasint,omitempty" json:"by,omitempty"`            // the user who last changed it
	At Time       `cbor:"13,keyasint,omitempty" json:"at,omitzero" clock:"log"` // time of the last change

	// 0 if no rules have been set, in which case all connections are allowed.
	Revision uint64 `cbor:"14,keyasint,omitempty" json:"revision"`
}

// FirewallRequest reads the firewall.
type FirewallRequest struct{ ReadOptions }

// PutFirewallSpec is the body of [PutFirewallRequest].
type PutFirewallSpec struct {
	FirewallSpec
	Force bool `cbor:"12,keyasint,omitempty" json:"force,omitempty"` // apply even if the rules deny the caller's own address
}

// PutFirewallRequest replaces the whole firewall configuration if IfMatch is its current revision.
// Use an IfMatch of 0 to create the first configuration.
type PutFirewallRequest struct {
	WriteOptions
	PutFirewallSpec `body:"json"`
}

// FirewallTest describes a connection to test against the rules.
type FirewallTest struct {
	From     string `cbor:"10,keyasint" json:"from"`                                                                  // source address
	To       string `cbor:"11,keyasint,omitempty" json:"to,omitempty"`                                                // the node's address; if empty, rules with a destination are skipped
	Port     string `cbor:"12,keyasint,omitempty" json:"port,omitempty"`                                              // mcp, admin or a number; "" means mcp for tcp
	Protocol string `cbor:"13,keyasint,omitempty" json:"protocol,omitempty" enum:"tcp,udp,icmp" schema:"default=tcp"` // "" means tcp
}

// TestFirewallRequest evaluates the rules for a connection. It changes nothing.
type TestFirewallRequest struct {
	ReadOptions
	FirewallTest `body:"json"`
}

// A FirewallVerdict is the response to [TestFirewallRequest].
type FirewallVerdict struct {
	Action string `cbor:"1,keyasint" json:"action" enum:"allow,deny"` // allow or deny
	Rule   int    `cbor:"2,keyasint,omitempty" json:"rule,omitempty"` // 1-based number of the matching rule; 0 if no rule matches
	Reason string `cbor:"3,keyasint" json:"reason"`                   // human-readable explanation
}

func (*FirewallRequest) About() Resource     { return cluster }
func (*PutFirewallRequest) About() Resource  { return cluster }
func (*TestFirewallRequest) About() Resource { return cluster }

// FirewallOf converts a stored firewall configuration to its API form.
func FirewallOf(f *record.Firewall) Firewall {
	shown := Firewall{Default: actionOf(f.Deny), Rules: []FirewallRule{}, At: TimeOf(f.At.Time()), Revision: f.Revision}
	if f.By != (record.Principal{}) {
		shown.By = new(Principal(f.By))
	}
	for _, r := range f.Rules {
		shown.Rules = append(shown.Rules, FirewallRule{
			Protocol: r.Protocol, Source: r.Source, Destination: r.Destination, Port: r.Port, Action: actionOf(r.Deny), Comment: r.Comment,
		})
	}
	return shown
}

func actionOf(deny bool) string {
	if deny {
		return Deny
	}
	return Allow
}

// Record validates s and converts it to its stored form. The error lists the problems with their
// rule numbers.
func (s *FirewallSpec) Record() (record.Firewall, error) {
	f := record.Firewall{Deny: s.Default == Deny}
	var wrong []fault.FieldError
	if s.Default != "" && s.Default != Allow && s.Default != Deny {
		wrong = append(wrong, fault.FieldError{Path: "default", Problem: fmt.Sprintf("must be allow or deny, not %.40q", s.Default)})
	}
	for i, r := range s.Rules {
		if r.Action != Allow && r.Action != Deny && len(wrong) < maxInvalidActions {
			wrong = append(wrong, record.FirewallRuleError(i, "action", fmt.Sprintf("must be allow or deny, not %.40q", r.Action)))
		}
		f.Rules = append(f.Rules, record.FirewallRule{
			Protocol: r.Protocol, Source: r.Source, Destination: r.Destination, Port: r.Port, Deny: r.Action == Deny, Comment: r.Comment,
		})
	}
	return f, f.ValidateWith(wrong)
}

// maxInvalidActions limits how many invalid actions an error lists.
const maxInvalidActions = 16
