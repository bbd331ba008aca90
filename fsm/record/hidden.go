package record

import (
	"fmt"
	"slices"
)

// MaxHidingRules is the maximum number of rules in HiddenTools, and of patterns in one command.
const MaxHidingRules = 1000

// HiddenTools specifies the tools that clients can neither list nor call on any endpoint.
type HiddenTools struct {
	// Rules are in creation order. The last rule that matches a tool applies.
	Rules    []HidingRule `cbor:"1,keyasint,omitempty" merge:"merged"`
	Revision uint64       `cbor:"2,keyasint,omitempty" merge:"rewound"` // set when applied
}

// A HidingRule hides tools, or unhides tools that an earlier rule hides.
type HidingRule struct {
	Of    string    `cbor:"1,keyasint" merge:"merged"` // a tool Pattern
	Shown bool      `cbor:"2,keyasint,omitempty" merge:"merged"`
	By    Principal `cbor:"3,keyasint" merge:"rewound"`           // the rule's creator; set when applied
	At    LogTime   `cbor:"4,keyasint,omitempty" merge:"rewound"` // set when applied
}

// RestoreActor is the creator of a rule with which a restore hides a REST operation that has two versions.
var RestoreActor = Principal{Issuer: NodeIssuer, Subject: "restore"}

// Conflict explains a rule of RestoreActor.
func (r *HidingRule) Conflict() string {
	return fmt.Sprintf("%s is unavailable since a restore, because it was changed after the restored point; an administrator can choose "+
		"the later version with the command in the restore's plan, or the restored version with: mcpraft tools unhide %[1]s", r.Of)
}

// ValidToolPatterns returns an error if patterns is not a valid list of tool patterns.
func ValidToolPatterns(patterns []string) error {
	p := problems{noun: "list of tools"}
	switch {
	case len(patterns) == 0:
		p.add("tools", "is empty: specify a tool, such as tool/crm/delete_*")
	case len(patterns) > MaxHidingRules:
		p.add("tools", "%d entries exceed the limit of %d; use a wildcard, such as tool/crm/delete_*", len(patterns), MaxHidingRules)
		return p.err()
	}
	size := 0
	for i, text := range patterns {
		size += len(text)
		of, err := ParsePattern(text)
		switch {
		case err != nil:
			p.add(fmt.Sprintf("tools[%d]", i), "%v", err)
		case of.What != PatternTool:
			p.add(fmt.Sprintf("tools[%d]", i), "%.80q is not a tool pattern: must start with tool/", text)
		}
	}
	if size > MaxBytes {
		p.tooLong("tools", size, MaxBytes)
	}
	return p.err()
}

// Validate reports every error in h.
func (h *HiddenTools) Validate() error {
	p := problems{noun: "list of hidden tools"}
	if len(h.Rules) > MaxHidingRules {
		p.add("rules", "%d entries exceed the limit of %d; use a wildcard, such as tool/crm/delete_*", len(h.Rules), MaxHidingRules)
	}
	p.size("rules", h)
	return p.err()
}

// Add appends rules to h and drops the rules that no longer have any effect: rules that a newer
// rule fully covers, and rules that unhide tools that are not hidden.
func (h *HiddenTools) Add(rules ...HidingRule) error { return h.add(rules, Pattern.Meets) }

// AddByOwnNames is Add as implemented by nodes at cluster version 2. Those nodes do not take into
// account that a rule also hides tools by their listed names, so they drop more unhide rules.
func (h *HiddenTools) AddByOwnNames(rules ...HidingRule) error {
	return h.add(rules, func(p, q Pattern) bool {
		return wildcardsOverlap(p.Server, q.Server) && (p.namedBy(q) || q.namedBy(p))
	})
}

func (h *HiddenTools) add(rules []HidingRule, meet func(p, q Pattern) bool) error {
	for i := range rules {
		if _, err := ParsePattern(rules[i].Of); err != nil {
			return err
		}
	}
	h.Rules = append(h.Rules[:len(h.Rules):len(h.Rules)], rules...)
	c := h.Compile()
	h.Rules = nil
	var hiding []Pattern // patterns of the retained rules that hide tools
	for i, of := range c.of {
		shown := c.rules[i].Shown
		if c.replaced(i) || shown && !slices.ContainsFunc(hiding, func(p Pattern) bool { return meet(of, p) }) {
			continue
		}
		h.Rules = append(h.Rules, c.rules[i])
		if !shown {
			hiding = append(hiding, of)
		}
	}
	return nil
}

// Hiding is HiddenTools compiled for lookups. For a tool that is listed unchanged, only the number
// of extended patterns affects the cost of a lookup. It is safe for concurrent use.
type Hiding struct {
	rules     []HidingRule
	of        []Pattern       // parallel to rules
	ruleIndex map[Pattern]int // index of the latest rule for each non-extended pattern
	longest   int             // length of the longest prefix pattern name
	extended  []int           // indexes of the rules with extended patterns
}

// Compile prepares h for lookups. The caller must not modify h afterward.
func (h *HiddenTools) Compile() *Hiding {
	c := &Hiding{rules: h.Rules, of: make([]Pattern, len(h.Rules)), ruleIndex: make(map[Pattern]int, len(h.Rules))}
	for i := range h.Rules {
		of, _ := ParsePattern(h.Rules[i].Of) // Add accepts only valid patterns
		if c.of[i] = of; of.Extended() {
			c.extended = append(c.extended, i)
			continue
		}
		c.ruleIndex[of] = i
		if of.Prefix {
			c.longest = max(c.longest, len(of.Name))
		}
	}
	return c
}

// Rule is RuleFor without a NameLookup.
func (c *Hiding) Rule(server, tool string) *HidingRule {
	return c.RuleFor(NameLookup(nil).Tool(server, tool))
}

// RuleFor returns the rule that hides a tool, or nil if clients may see the tool.
func (c *Hiding) RuleFor(t ToolName) *HidingRule {
	place := -1
	try := func(i int) {
		if i > place && (c.rules[i].Shown && c.of[i].MatchTool(t) || !c.rules[i].Shown && c.of[i].CoversTool(t)) {
			place = i
		}
	}
	if t.Rewritten() {
		for i := range slices.Backward(c.rules) {
			try(i)
		}
	} else {
		place = c.newest(Pattern{What: PatternTool, Server: t.server, Name: t.upstreamName})
		for _, i := range c.extended {
			try(i)
		}
	}
	if place < 0 || c.rules[place].Shown {
		return nil
	}
	return &c.rules[place]
}

// replaced reports whether a newer rule makes rule i obsolete. A rule that shows tools removes the
// rules that hid them with the same or a narrower pattern, in either spelling.
func (c *Hiding) replaced(i int) bool {
	old := c.of[i]
	replaces := func(j int) bool {
		undoes := c.rules[j].Shown && !c.rules[i].Shown
		return j > i && c.of[j].MatchServer(old.Server) && old.namedBy(c.of[j]) && (!old.Listed || c.of[j].Listed || undoes)
	}
	if !old.Extended() {
		return c.newest(old) > i || slices.ContainsFunc(c.extended, replaces)
	}
	for j := range c.rules {
		if replaces(j) {
			return true
		}
	}
	return false
}

// newest returns the index of the latest rule in ruleIndex that matches everything p selects, or
// -1.
func (c *Hiding) newest(p Pattern) int {
	place := -1
	if len(c.rules) == 0 {
		return place
	}
	look := func(p Pattern) {
		if i, ok := c.ruleIndex[p]; ok {
			place = max(place, i)
		}
	}
	name := p.Name
	for _, p.Server = range []string{p.Server, AnyServer} {
		if p.Name = name; !p.Prefix {
			look(p)
		}
		for n := range min(len(name), c.longest) + 1 {
			look(Pattern{What: p.What, Server: p.Server, Name: name[:n], Prefix: true})
		}
	}
	return place
}
