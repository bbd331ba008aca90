package policy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// The values of the argument owner: from the start, and after the event that changes the override.
const (
	firstOwner = "first-owner"
	laterOwner = "later-owner"
)

// An override is an administrator's correction of the tool.
type override struct {
	fixes    bool // the argument owner
	repeated bool // the client also sends the fixed value
	hint     bool // the server declares the opposite of the hint that the plan needs
}

var overrides = table[override]{
	{10, "none", override{}},
	{3, "fixed argument", override{fixes: true}},
	{1, "repeated argument", override{fixes: true, repeated: true}},
	{1, "hint", override{hint: true}},
	{1, "fixed argument and hint", override{fixes: true, hint: true}},
}

func (p *plan) fitsOverride(o override) bool { return o == override{} || !p.rest() && !p.inClient() }

// overrideRules returns the rules of the plan. owner is the fixed value, or "" for none.
func (p *plan) overrideRules(owner string) (rules []record.ToolOverride) {
	if owner != "" {
		rules = append(rules, record.ToolOverride{Tools: []string{"w*"}, Set: map[string]record.JSONText{"owner": record.JSONText(encode(owner))}})
	}
	if p.override.hint {
		hint := map[bool]string{true: record.HintReadOnly, false: record.HintDestructive}[p.cached]
		rules = append(rules, record.ToolOverride{Tools: []string{"work", "probe", "slow"}, Hint: hint})
	}
	return rules
}

func (p *plan) initialOwner() string {
	if p.override.fixes {
		return firstOwner
	}
	return ""
}

// pickOverrideChange adds an event. It is not a row of events, which would change the plans of rareSeeds.
// For approvals and the action once, a retry with another fixed value is a new call, which the oracle cannot model.
func (p *plan) pickOverrideChange(c *chooser) {
	fits := len(p.events) < 2 && !p.plans(restores) && !p.once && !p.has(approve) && !slices.Contains(rareSeeds, p.seed&^1)
	if pick(c, "override changed", chance(12), func(yes bool) bool { return !yes || fits }) {
		p.events = append(p.events, event{name: "override changed", edit: (*scenario).changeOverride, traits: disturbs | revises | overridesTool})
	}
}

func (s *scenario) changeOverride(u *upstreamSpec) { u.Overrides = s.overrideRules(laterOwner) }

// receivesFixedArguments checks every request that reaches the tool against the override that is in force.
func receivesFixedArguments(h history, call entries) string {
	for _, e := range call.of(started, continued) {
		has := func(owner string) bool { return strings.Contains(e.text, `"owner":`+encode(owner)) }
		switch {
		case has(laterOwner) && h.plans(overridesTool):
		case h.inEffect(overridesTool, e.at), h.override.fixes && !has(firstOwner):
			return fmt.Sprintf("the tool did not receive the fixed argument: %s", e.kind)
		}
	}
	return ""
}
