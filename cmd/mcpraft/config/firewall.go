package config

import (
	"fmt"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// Firewall holds the initial firewall rules of a new cluster and this node's nftables output file.
type Firewall struct {
	Default string   `yaml:"default" enum:"allow,deny" help:"Action for connections to listen.mcp, listen.tcp and listen.admin that match no rule."`
	Rules   []string `yaml:"rules" help:"Rules, evaluated in order; the first match applies. Example: allow tcp from 10.1.0.0/16 port mcp. from, to and port are optional."`
	NftFile string   `yaml:"nft_file" path:"public" read:"never" help:"File to which this node writes all rules in nftables format, for the operating system to load. Required on every node for udp and icmp rules."`
}

// FirewallRules returns the firewall rules that seed a new cluster.
func (c *Config) FirewallRules() record.Firewall {
	f := record.Firewall{Deny: c.Firewall.Default == "deny"}
	for _, text := range c.Firewall.Rules {
		if r, err := parseFirewallRule(text); err == nil { // Load has reported any error
			f.Rules = append(f.Rules, r)
		}
	}
	return f
}

func parseFirewallRule(text string) (r record.FirewallRule, err error) {
	words := strings.Fields(text)
	if len(words) < 2 || len(words)%2 != 0 || words[0] != "allow" && words[0] != "deny" {
		return r, fmt.Errorf("%q is not a valid rule", text)
	}
	r.Deny, r.Protocol = words[0] == "deny", words[1]
	said := make(map[string]bool)
	for i := 2; i < len(words); i += 2 {
		key, value := words[i], words[i+1]
		if said[key] {
			return r, fmt.Errorf("%q specifies %s twice", text, key)
		}
		said[key] = true
		switch key {
		case "from":
			r.Source = value
		case "to":
			r.Destination = value
		case "port":
			r.Port = value
		default:
			return r, fmt.Errorf("invalid rule %q: expected from, to or port, got %q", text, key)
		}
	}
	return r, nil
}

func (l *loader) checkFirewall() {
	c := &l.config.Firewall
	readable, foreign := true, false
	for n, text := range c.Rules {
		r, err := parseFirewallRule(text)
		if err != nil {
			readable = false
			l.addProblem(fmt.Sprintf("firewall.rules[%d]", n), "use a rule such as: allow tcp from 10.1.0.0/16 port mcp", "%v", err)
		}
		foreign = foreign || r.Protocol == record.ProtocolUDP || r.Protocol == record.ProtocolICMP
	}
	rules := l.config.FirewallRules()
	if err := rules.Validate(); readable && err != nil {
		l.addProblem("firewall", "", "%v", err)
	}
	if c.NftFile != "" {
		l.checkPath("firewall.nft_file", c.NftFile)
	} else if foreign {
		l.addProblem("firewall.rules", "set firewall.nft_file on every node, and configure the operating system to load that file", "only the operating system can enforce udp and icmp rules")
	}
}
