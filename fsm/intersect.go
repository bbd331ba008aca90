package fsm

import (
	"bytes"
	"cmp"
	"reflect"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// The functions in this file compare two versions of a record. If the exact result cannot be
// expressed, they deny more than both versions together, and never less.

func containsAll(list, values []string) bool {
	return !slices.ContainsFunc(values, func(v string) bool { return !slices.Contains(list, v) })
}

// limitCovers reports whether a rejects every call that b rejects.
func limitCovers(a, b *record.Limit) bool {
	rest := *b
	rest.Name, rest.Created, rest.Updated, rest.Revision = a.Name, a.Created, a.Updated, a.Revision
	rest.Limit, rest.Burst, rest.Refuse, rest.Wait = a.Limit, a.Burst, a.Refuse, a.Wait
	return a.Limit <= b.Limit && cmp.Or(a.Burst, a.Limit) <= cmp.Or(b.Burst, b.Limit) && (a.Refuse || !b.Refuse) && a.Wait <= b.Wait &&
		reflect.DeepEqual(*a, rest)
}

// objectCovers reports whether a restricts everything that b restricts.
func objectCovers(a, b *record.Object) bool {
	x, _ := a.Decode() // a stored object is valid
	y, _ := b.Decode()
	g, isGuardrail := x.(*record.Guardrail)
	other, bothAre := y.(*record.Guardrail)
	if !isGuardrail || !bothAre {
		return bytes.Equal(a.Spec, b.Spec)
	}
	covers := containsAll(g.On, other.On) && containsAll(other.Except, g.Except) && (other.Observe || !g.Observe) &&
		g.Detects() == other.Detects() && containsAll(g.Detect, other.Detect) && containsAll(g.Patterns, other.Patterns)
	if g.Action == record.ActionBlock && (other.Action == record.ActionRedact || other.Action == record.ActionTruncate) && g.Inspects() == other.Inspects() {
		other.Action, other.In = g.Action, g.In // next to the block, a redaction would hide its matches
	}
	other.Description, other.On, other.Except, other.Observe, other.Detect, other.Patterns = g.Description, g.On, g.Except, g.Observe, g.Detect, g.Patterns
	return covers && reflect.DeepEqual(g, other)
}

// storedPattern parses a pattern that was validated when it was stored.
func storedPattern(text string) record.Pattern {
	p, _ := record.ParsePattern(text)
	return p
}

// intersectItems returns the parts of own that later also serves.
func intersectItems(own, later []record.VirtualItem) (both []record.VirtualItem) {
	within := func(a, b record.VirtualItem) bool {
		return a.Of == b.Of || storedPattern(a.Of).Within(storedPattern(b.Of))
	}
	for _, a := range own {
		if slices.ContainsFunc(later, func(b record.VirtualItem) bool { return within(a, b) }) {
			both = append(both, a)
			continue
		}
		for _, b := range later {
			if within(b, a) && !slices.ContainsFunc(slices.Concat(own, both), func(c record.VirtualItem) bool { return c.Of == b.Of }) {
				both = append(both, record.VirtualItem{Of: b.Of, Pinned: a.Pinned})
			}
		}
	}
	return both
}

// missingHidingRules returns the rules to append to own, so that it also hides what later hides.
func missingHidingRules(own, later []record.HidingRule) (added []record.HidingRule) {
	index := func(in []record.HidingRule, r record.HidingRule) int {
		return slices.IndexFunc(in, func(other record.HidingRule) bool { return other.Of == r.Of && other.Shown == r.Shown })
	}
	for i, r := range later {
		at, of := index(own, r), storedPattern(r.Of)
		opposes := func(other record.HidingRule) bool { return other.Shown != r.Shown && of.Meets(storedPattern(other.Of)) }
		missing := at < 0 || slices.ContainsFunc(added, opposes) ||
			slices.ContainsFunc(own[at+1:], func(shown record.HidingRule) bool { return opposes(shown) && index(later[i+1:], shown) < 0 })
		if r.Shown { // an exception to an added rule, unless own hides some of its tools
			missing = slices.ContainsFunc(added, opposes) && !slices.ContainsFunc(own[at+1:], opposes)
		}
		if missing {
			added = append(added, r)
		}
	}
	return added
}

// intersectFirewalls returns a firewall that allows only what a and b both allow. It moves rules to
// the result one by one. A rule that denies can move at any time. A rule that allows can move once the
// remaining rules of both firewalls allow all of its connections.
func intersectFirewalls(a, b record.Firewall) record.Firewall {
	both := record.Firewall{Deny: a.Deny || b.Deny}
	a.Rules, b.Rules = slices.Clone(a.Rules), slices.Clone(b.Rules)
	denies := func(r record.FirewallRule) bool { return r.Deny }
	for {
		rules := slices.Concat(a.Rules, b.Rules)
		next := slices.IndexFunc(rules, func(r record.FirewallRule) bool { return !r.Deny && allowsAll(&a, r) && allowsAll(&b, r) })
		if next < 0 { // the earlier denial shadows fewer allowing rules
			next = slices.IndexFunc(a.Rules, denies)
			if i := slices.IndexFunc(b.Rules, denies); i >= 0 && (next < 0 || i < next) {
				next = len(a.Rules) + i
			}
		}
		if next < 0 {
			break
		}
		both.Rules = append(both.Rules, rules[next])
		moved := func(r record.FirewallRule) bool {
			r.Comment = rules[next].Comment
			return r == rules[next]
		}
		a.Rules, b.Rules = slices.DeleteFunc(a.Rules, moved), slices.DeleteFunc(b.Rules, moved)
	}
	if both.Deny && !slices.ContainsFunc(both.Rules, func(r record.FirewallRule) bool { return !r.Deny && r.Protocol == record.ProtocolTCP }) {
		// A valid firewall allows something, and loopback connections are allowed anyway.
		both.Rules = append(both.Rules, record.FirewallRule{Protocol: record.ProtocolTCP, Source: "127.0.0.1"})
	}
	return both
}

// allowsAll reports whether f is certain to allow every connection that r matches.
func allowsAll(f *record.Firewall, r record.FirewallRule) bool {
	contains := func(outer, inner string) bool {
		a, _ := record.ParsePrefix(outer)
		b, _ := record.ParsePrefix(inner)
		return outer == "" || a.Bits() <= b.Bits() && a.Contains(b.Addr())
	}
	for _, rule := range f.Rules {
		if rule.Deny {
			return false
		}
		ports := rule.Port == r.Port || rule.Port == "" && (r.Port == record.PortMCP || r.Port == record.PortAdmin)
		if ports && rule.Protocol == r.Protocol && contains(rule.Source, r.Source) && contains(rule.Destination, r.Destination) {
			return true
		}
	}
	return !f.Deny || r.Protocol != record.ProtocolTCP
}

// intersectSubjects returns the subjects whose members are in both lists. An empty list means everyone.
// some is false if no subject is left.
func intersectSubjects(own, later []string) (both []string, some bool) {
	if len(own) == 0 || len(later) == 0 {
		return slices.Concat(own, later), true
	}
	covers := func(list []string, text string) bool {
		s, _ := record.ParseSubject(text) // stored subjects are valid
		return slices.Contains(list, text) || slices.Contains(list, record.Anyone.String()) ||
			slices.Contains(list, record.Subject{Kind: record.SubjectIssuer, Issuer: s.Issuer}.String())
	}
	for _, text := range slices.Concat(own, later) {
		if covers(own, text) && covers(later, text) && !covers(both, text) {
			both = append(both, text)
		}
	}
	return both[:min(len(both), record.MaxAuditSubjects)], len(both) > 0
}
