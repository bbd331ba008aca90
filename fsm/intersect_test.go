package fsm

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestIntersectedFirewallsDenyWhatEitherDenies(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	sources := []string{"0.0.0.0/0", "10.0.0.0/8", "10.1.0.0/16", "10.1.1.1/32", "192.0.2.0/24"}
	generate := func() record.Firewall {
		f := record.Firewall{Deny: rnd.IntN(2) == 0}
		for _, i := range rnd.Perm(len(sources))[:rnd.IntN(4)] {
			f.Rules = append(f.Rules, record.FirewallRule{Protocol: record.ProtocolTCP, Source: sources[i], Deny: rnd.IntN(2) == 0})
		}
		return f
	}
	for range 2000 {
		a, b := generate(), generate()
		both := intersectFirewalls(a, b)
		for _, address := range []string{"10.1.1.1", "10.1.2.2", "10.2.2.2", "192.0.2.1", "203.0.113.1"} {
			denies := func(f record.Firewall) bool {
				for _, r := range f.Rules {
					if p, _ := record.ParsePrefix(r.Source); p.Contains(netip.MustParseAddr(address)) {
						return r.Deny
					}
				}
				return f.Deny
			}
			if (denies(a) || denies(b)) && !denies(both) || both.Validate() != nil {
				t.Fatalf("%s: %v and %v became %v", address, a, b, both)
			}
			if denies(intersectFirewalls(a, a)) != denies(a) || denies(intersectFirewalls(record.Firewall{}, a)) != denies(a) {
				t.Fatalf("%s: %v changed its meaning", address, a)
			}
		}
	}
}

func TestMergedHidingRulesHideWhatEitherHides(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	patterns := []string{"tool/*/*", "tool/crm/*", "tool/crm/a*", "tool/crm/ab", "tool/crm/b", "tool/*/ab"}
	generate := func() (h record.HiddenTools) {
		for range rnd.IntN(6) {
			_ = h.Add(record.HidingRule{Of: patterns[rnd.IntN(len(patterns))], Shown: rnd.IntN(2) == 0})
		}
		return h
	}
	for range 5000 {
		a, b := generate(), generate()
		both := record.HiddenTools{Rules: slices.Concat(a.Rules, missingHidingRules(a.Rules, b.Rules))}
		for _, tool := range [][2]string{{"crm", "ab"}, {"crm", "ac"}, {"crm", "b"}, {"crm", "c"}, {"hr", "ab"}, {"hr", "c"}} {
			hides := func(h record.HiddenTools) bool { return h.Compile().Rule(tool[0], tool[1]) != nil }
			if (hides(a) || hides(b)) && !hides(both) || len(missingHidingRules(a.Rules, a.Rules)) > 0 {
				t.Fatalf("%v: %v and %v became %v", tool, a, b, both)
			}
		}
	}
}
