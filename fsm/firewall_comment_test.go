package fsm

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestFirewallCommentsAreShortPrintableText(t *testing.T) {
	for comment, want := range map[string]bool{
		"office 2_a-b.":         true,
		"Büro":                  true,
		"VPN (old), [ask Zoë]":  true,
		strings.Repeat("é", 64): true,
		strings.Repeat("a", 65): false,
		"a\nb":                  false,
		"a\u202eb":              false,
	} {
		c := &PutFirewall{Firewall: record.Firewall{Rules: []record.FirewallRule{{Protocol: record.ProtocolTCP, Comment: comment}}}}
		if err := c.validate(); (err == nil) != want {
			t.Errorf("%q: %v", comment, err)
		}
	}
}
