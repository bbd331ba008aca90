package firewall

import (
	"encoding/binary"
	"fmt"
	"math"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// Ports holds the ports that a node listens on. TCP is 0 if MCP over TCP is disabled. In rules, the
// port name "mcp" covers both MCP and TCP.
type Ports struct{ MCP, TCP, Admin, Peer uint16 }

// clients returns the ports that the name "mcp" covers.
func (p Ports) clients() []uint16 {
	if p.TCP == 0 {
		return []uint16{p.MCP}
	}
	return []uint16{p.MCP, p.TCP}
}

// guarded returns the ports on which mcpraft enforces rules itself.
func (p Ports) guarded() []uint16 { return append(p.clients(), p.Admin) }

// portSet formats ports as an nftables set.
func portSet(ports []uint16) string {
	return "{ " + strings.ReplaceAll(strings.Trim(fmt.Sprint(ports), "[]"), " ", ", ") + " }"
}

// A Packet describes the first packet of a connection, or a connectionless packet.
type Packet struct {
	Protocol string // record.ProtocolTCP, ProtocolUDP or ProtocolICMP
	From, To netip.Addr
	Port     uint16 // destination port; 0 for ICMP
}

// A Verdict is the result of evaluating the rules for a Packet.
type Verdict struct {
	Deny bool
	Rule int // 1-based number of the matching rule; 0 if none matched
}

// Rules is a rule list compiled for one node's ports. It is immutable.
type Rules struct {
	Revision uint64

	list    []rule
	sources []span // each rule's source; checked first, as it excludes most rules
	deny    bool   // default for connections to the guarded ports
	ports   Ports
}

type rule struct {
	protocol    string
	from, to    netip.Prefix // the zero Prefix matches any address
	first, last uint16       // port range; both 0 for ICMP
	extraPorts  []uint16     // additional ports
	deny        bool
	comment     string
}

// Compile validates f and compiles it for the given ports.
func Compile(f *record.Firewall, ports Ports) (*Rules, error) {
	if err := f.Validate(); err != nil {
		return nil, err
	}
	r := &Rules{Revision: f.Revision, deny: f.Deny, ports: ports}
	for i := range f.Rules {
		rule := ruleOf(&f.Rules[i], ports)
		r.list, r.sources = append(r.list, rule), append(r.sources, spanOf(rule.from))
	}
	return r, nil
}

// ruleOf compiles a valid rule for the given ports.
func ruleOf(f *record.FirewallRule, ports Ports) rule {
	r := rule{protocol: f.Protocol, deny: f.Deny, comment: f.Comment}
	r.from, _ = record.ParsePrefix(f.Source)
	r.to, _ = record.ParsePrefix(f.Destination)
	r.first, r.last, _ = record.ParsePorts(f.Port)
	switch {
	case f.Port == record.PortMCP:
		r.first, r.last, r.extraPorts = ports.MCP, ports.MCP, ports.clients()[1:]
	case f.Port == record.PortAdmin:
		r.first, r.last = ports.Admin, ports.Admin
	case f.Port == "" && f.Protocol == record.ProtocolTCP:
		r.first, r.last, r.extraPorts = ports.MCP, ports.MCP, ports.guarded()[1:]
	case f.Port == "" && f.Protocol == record.ProtocolUDP:
		r.first, r.last = 1, 65535
	}
	return r
}

// Judge evaluates the rules for p. The addresses in p must be unmapped.
func (r *Rules) Judge(p Packet) Verdict {
	if r.exempt(&p) != "" {
		return Verdict{}
	}
	from := wordsOf(p.From)
	for i := range r.sources {
		if r.sources[i].contains(&from) && r.list[i].fits(&p) {
			return Verdict{Deny: r.list[i].deny, Rule: i + 1}
		}
	}
	return Verdict{Deny: r.deny && r.guards(&p)}
}

// exempt returns the reason why no rule applies to p, or "" if rules do apply.
func (r *Rules) exempt(p *Packet) string {
	switch {
	case p.From.IsLoopback() || p.From == p.To:
		return "traffic from this machine to itself is exempt"
	case p.Protocol == record.ProtocolTCP && p.Port == r.ports.Peer:
		return "the peer port is exempt"
	}
	return ""
}

// guards reports whether p is for one of the guarded ports.
func (r *Rules) guards(p *Packet) bool {
	return p.Protocol == record.ProtocolTCP && (p.Port == r.ports.MCP || p.Port == r.ports.Admin || p.Port == r.ports.TCP && p.Port != 0)
}

// fits reports whether r matches p, ignoring the source address.
func (r *rule) fits(p *Packet) bool {
	return r.protocol == p.Protocol &&
		(p.Port >= r.first && p.Port <= r.last || p.Port != 0 && slices.Contains(r.extraPorts, p.Port)) &&
		(!r.to.IsValid() || r.to.Contains(p.To))
}

// words is an IP address as three words: the family (4 or 6), followed by the 128-bit address.
type words [3]uint64

func wordsOf(a netip.Addr) words {
	b := a.As16()
	w := words{6, binary.BigEndian.Uint64(b[:8]), binary.BigEndian.Uint64(b[8:])}
	if a.Is4() {
		w[0] = 4
	}
	return w
}

// A span is a prefix in a form that can be matched without branches, because a list can have 1,024
// rules.
type span struct{ is, mask words }

// spanOf converts p to a span. The zero Prefix matches every address.
func spanOf(p netip.Prefix) span {
	if !p.IsValid() {
		return span{}
	}
	bits := p.Bits()
	if p.Addr().Is4() {
		bits += 96
	}
	return span{wordsOf(p.Addr()), words{math.MaxUint64, ^(math.MaxUint64 >> min(bits, 64)), ^(math.MaxUint64 >> max(bits-64, 0))}}
}

func (s *span) contains(a *words) bool {
	return (a[0]^s.is[0])&s.mask[0]|(a[1]^s.is[1])&s.mask[1]|(a[2]^s.is[2])&s.mask[2] == 0
}

// name describes the rule behind v for messages, as in "rule 3 (office)".
func (r *Rules) name(v Verdict) string {
	switch {
	case v.Rule == 0:
		return "the default action (deny)"
	case r.list[v.Rule-1].comment == "":
		return fmt.Sprintf("rule %d", v.Rule)
	default:
		return fmt.Sprintf("rule %d (%s)", v.Rule, r.list[v.Rule-1].comment)
	}
}

// Reason explains the verdict v for p. If p has no destination address, it also lists the skipped
// rules that would match for some destinations.
func (r *Rules) Reason(p Packet, v Verdict) string {
	reason := r.exempt(&p)
	switch {
	case reason != "":
		return reason
	case v.Rule > 0:
		reason = r.name(v) + " is the first match"
	case r.guards(&p):
		reason = "no rule matches, so the default applies"
	default:
		reason = "no rule matches, and the default covers only the mcp and admin ports"
	}
	if p.To.IsValid() {
		return reason
	}
	var passed []int
	from := wordsOf(p.From)
	for i := range r.list {
		if rule := r.list[i]; rule.to.IsValid() && (v.Rule == 0 || i < v.Rule) {
			if rule.to = (netip.Prefix{}); r.sources[i].contains(&from) && rule.fits(&p) {
				passed = append(passed, i+1)
			}
		}
	}
	if len(passed) > 0 {
		reason += "; for some node addresses, " + formatRuleNumbers(passed) + " would match: specify the destination address"
	}
	return reason
}

// Foreign returns the numbers of the rules that mcpraft cannot enforce itself, because it listens
// only on TCP.
func Foreign(f *record.Firewall) (rules []int) {
	for i := range f.Rules {
		if f.Rules[i].Protocol != record.ProtocolTCP {
			rules = append(rules, i+1)
		}
	}
	return rules
}

// unsafeInComment matches every character that is not known to be harmless in an nftables string.
// Replacing each with one byte also keeps a comment within the 128 bytes that nftables accepts.
var unsafeInComment = regexp.MustCompile(`[^A-Za-z0-9 .,_()-]`)

// nftables renders r as a dedicated nftables table. Loading it atomically replaces the previous
// table. The output contains only numbers, addresses, constants from this file, and rule comments
// sanitized with unsafeInComment.
func (r *Rules) nftables() []byte {
	var b strings.Builder
	fmt.Fprintf(&b, `# The firewall of mcpraft, revision %d. It is written anew with each change: do not edit it.
table inet mcpraft
delete table inet mcpraft
table inet mcpraft {
	chain input {
		type filter hook input priority filter; policy accept;
		ct state established,related accept
		iifname "lo" accept
		icmpv6 type { nd-router-solicit, nd-router-advert, nd-neighbor-solicit, nd-neighbor-advert } accept
`, r.Revision)
	if r.ports.Peer != 0 {
		fmt.Fprintf(&b, "\t\ttcp dport %d accept comment \"other nodes\"\n", r.ports.Peer)
	}
	for i := range r.list {
		rule := &r.list[i]
		comment := strconv.Itoa(i + 1)
		if rule.comment != "" {
			comment += ": " + unsafeInComment.ReplaceAllString(rule.comment, "_")
		}
		fmt.Fprintf(&b, "\t\t%s%s comment \"%s\"\n", rule.match(), action(rule.deny), comment)
	}
	if r.deny {
		fmt.Fprintf(&b, "\t\ttcp dport %s drop comment \"default\"\n", portSet(r.ports.guarded()))
	}
	b.WriteString("\t}\n}\n")
	return []byte(b.String())
}

func action(deny bool) string {
	if deny {
		return "drop"
	}
	return "accept"
}

// match returns the nftables match expressions for r, each followed by a space.
func (r *rule) match() string {
	var b strings.Builder
	v4, v6 := false, false
	for _, end := range []struct {
		name   string
		prefix netip.Prefix
	}{{"saddr", r.from}, {"daddr", r.to}} {
		if !end.prefix.IsValid() {
			continue
		}
		family := "ip"
		if v4 = end.prefix.Addr().Is4(); !v4 {
			family, v6 = "ip6", true
		}
		if end.prefix.Bits() > 0 {
			fmt.Fprintf(&b, "%s %s %s ", family, end.name, end.prefix)
		}
	}
	if b.Len() == 0 && (v4 || v6) { // all addresses of one family
		b.WriteString("meta nfproto " + map[bool]string{true: "ipv4", false: "ipv6"}[v4] + " ")
	}
	switch {
	case r.protocol == record.ProtocolICMP && v4:
		b.WriteString("meta l4proto icmp ")
	case r.protocol == record.ProtocolICMP && v6:
		b.WriteString("meta l4proto ipv6-icmp ")
	case r.protocol == record.ProtocolICMP:
		b.WriteString("meta l4proto { icmp, ipv6-icmp } ")
	case len(r.extraPorts) > 0:
		fmt.Fprintf(&b, "%s dport %s ", r.protocol, portSet(append([]uint16{r.first}, r.extraPorts...)))
	case r.first == r.last:
		fmt.Fprintf(&b, "%s dport %d ", r.protocol, r.first)
	default:
		fmt.Fprintf(&b, "%s dport %d-%d ", r.protocol, r.first, r.last)
	}
	return b.String()
}
