package record

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Limits on a Firewall.
const (
	MaxFirewallRules   = 1024
	MaxFirewallComment = 64 // in characters
)

// Protocols of a FirewallRule.
const (
	ProtocolTCP  = "tcp"
	ProtocolUDP  = "udp"
	ProtocolICMP = "icmp"
)

var protocols = []string{ProtocolTCP, ProtocolUDP, ProtocolICMP}

// Port names in a FirewallRule. They refer to the ports of the node that receives the connection.
const (
	PortMCP   = "mcp"
	PortAdmin = "admin"
)

// A Firewall is an ordered list of rules, in which the first rule that matches a connection
// applies. It never affects the peer port or loopback connections.
type Firewall struct {
	Deny     bool           `cbor:"1,keyasint,omitempty" merge:"merged"` // deny connections to the mcp and admin ports that match no rule
	Rules    []FirewallRule `cbor:"2,keyasint,omitempty" merge:"merged"`
	By       Principal      `cbor:"3,keyasint,omitzero" merge:"rewound"`  // set when applied
	At       LogTime        `cbor:"4,keyasint,omitempty" merge:"rewound"` // set when applied
	Revision uint64         `cbor:"5,keyasint,omitempty" merge:"rewound"` // set when applied
}

// A FirewallRule allows or denies matching connections.
type FirewallRule struct {
	Protocol    string `cbor:"1,keyasint" merge:"merged"`
	Source      string `cbor:"2,keyasint,omitempty" merge:"merged"` // address or prefix; "" matches any
	Destination string `cbor:"3,keyasint,omitempty" merge:"merged"` // the node's address or prefix; "" matches any
	Port        string `cbor:"4,keyasint,omitempty" merge:"merged"` // number, range such as 8000-8100, mcp or admin; "" means mcp and admin for tcp, otherwise all
	Deny        bool   `cbor:"5,keyasint,omitempty" merge:"merged"`
	Comment     string `cbor:"6,keyasint,omitempty" merge:"rewound"`
}

// Validate reports every error in f, with rules numbered from 1.
func (f *Firewall) Validate() error { return f.ValidateWith(nil) }

// ValidateWith is like Validate, and reports the errors in found first.
func (f *Firewall) ValidateWith(found []fault.FieldError) error {
	p := problems{noun: "firewall", list: found}
	if len(f.Rules) > MaxFirewallRules {
		p.add("rules", "%d rules exceed the limit of %d", len(f.Rules), MaxFirewallRules)
		return p.err()
	}
	for i := range f.Rules {
		var ofRule problems
		f.Rules[i].validate(&ofRule)
		for _, problem := range ofRule.list {
			p.list = append(p.list, FirewallRuleError(i, problem.Path, problem.Problem))
		}
	}
	if f.Deny && !slices.ContainsFunc(f.Rules, func(r FirewallRule) bool { return !r.Deny && r.Protocol == ProtocolTCP }) {
		p.add("rules", "all connections would be denied: add a rule that allows tcp")
	}
	p.size("rules", f)
	return p.err()
}

// FirewallRuleError returns the error for a field of the rule at index i.
func FirewallRuleError(i int, field, problem string) fault.FieldError {
	return fault.FieldError{
		Path:    fmt.Sprintf("rules[%d].%s", i, field),
		Label:   fmt.Sprintf("rule %d %s", i+1, field),
		Problem: problem,
	}
}

func (r *FirewallRule) validate(p *problems) {
	if !slices.Contains(protocols, r.Protocol) {
		p.add("protocol", "%.40q is not tcp, udp or icmp", r.Protocol)
	}
	source, err := ParsePrefix(r.Source)
	if err != nil {
		p.add("source", "%v", err)
	}
	destination, err := ParsePrefix(r.Destination)
	if err != nil {
		p.add("destination", "%v", err)
	}
	if source.IsValid() && destination.IsValid() && source.Addr().Is4() != destination.Addr().Is4() {
		p.add("destination", "must have the same IP version as the source")
	}
	_, _, err = ParsePorts(r.Port)
	switch {
	case r.Protocol == ProtocolICMP && r.Port != "":
		p.add("port", "cannot be used with icmp, which has no ports")
	case err != nil:
		p.add("port", "%v", err)
	case r.Protocol == ProtocolUDP && (r.Port == PortMCP || r.Port == PortAdmin):
		p.add("port", "%s can be used only with tcp: use a port number", r.Port)
	}
	if utf8.RuneCountInString(r.Comment) > MaxFirewallComment || !utf8.ValidString(r.Comment) || strings.ContainsFunc(r.Comment, changesLayout) {
		p.add("comment", "must be one line of up to %d characters, without control characters", MaxFirewallComment)
	}
}

// changesLayout reports whether c is a control character, breaks a line or changes the direction of
// text. The ranges are fixed, so that nodes with different Unicode tables agree.
func changesLayout(c rune) bool {
	return unicode.IsControl(c) || c >= '\u2028' && c <= '\u202e' || c >= '\u2066' && c <= '\u2069'
}

// ParsePrefix parses an address or a prefix. For "" it returns the zero Prefix, which stands for
// every address.
func ParsePrefix(text string) (netip.Prefix, error) {
	if text == "" {
		return netip.Prefix{}, nil
	}
	if !strings.Contains(text, "/") {
		a, err := netip.ParseAddr(text)
		switch {
		case err != nil:
			return netip.Prefix{}, fmt.Errorf("%.80q is not an address or a prefix, such as 10.1.2.3 or 10.1.0.0/16", text)
		case a.Zone() != "":
			return netip.Prefix{}, fmt.Errorf("%.80q must not have an IPv6 zone, which is specific to one machine", text)
		case a.Is4In6():
			return netip.Prefix{}, fmt.Errorf("%.80q is an IPv4-mapped address: use %s", text, a.Unmap())
		}
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	prefix, err := netip.ParsePrefix(text)
	switch {
	case err != nil:
		return netip.Prefix{}, fmt.Errorf("%.80q is not an address or a prefix, such as 10.1.2.3 or 10.1.0.0/16", text)
	case prefix.Addr().Is4In6():
		return netip.Prefix{}, fmt.Errorf("%.80q is an IPv4-mapped range: use IPv4 notation", text)
	case prefix != prefix.Masked():
		return netip.Prefix{}, fmt.Errorf("%.80q has host bits set: use %s, or %s for a single address", text, prefix.Masked(), prefix.Addr())
	}
	return prefix, nil
}

// ParsePorts parses the Port field of a FirewallRule. For "" or a port name it returns 0, 0,
// because each node resolves those to its own ports.
func ParsePorts(text string) (first, last uint16, err error) {
	switch text {
	case "", PortMCP, PortAdmin:
		return 0, 0, nil
	}
	from, to, ranged := strings.Cut(text, "-")
	if !ranged {
		to = from
	}
	a, errA := strconv.ParseUint(from, 10, 16)
	b, errB := strconv.ParseUint(to, 10, 16)
	if errA != nil || errB != nil || a == 0 || a > b {
		return 0, 0, fmt.Errorf("%.40q is not a port, a range such as 8000-8100, mcp or admin", text)
	}
	return uint16(a), uint16(b), nil
}
