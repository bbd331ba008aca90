package toolrules

import (
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Source is the kind of rule that has a pattern.
type Source int

// The sources.
const (
	Guardrail Source = iota
	Limit
	Role
	Grant
	Virtual
	Hiding
	Override
)

// sources has a row for each kind of record whose rules name tools. TestEveryKindHasADecision has the reasons
// for the other kinds.
var sources = [...]struct {
	kind      string
	restricts bool // its patterns restrict calls, and their exceptions allow calls; otherwise the reverse
	selects   bool // it has neither exceptions nor conditions, so a new name can only lose access
	read      func(*fsm.View, *collector) error
}{
	Guardrail: {kind: record.GuardrailKind.Name, restricts: true, read: readGuardrails},
	Limit:     {kind: record.KindLimit, restricts: true, read: readLimits},
	Role:      {kind: record.KindRole, read: readRoles},
	Grant:     {kind: record.KindGrant, selects: true, read: readGrants},
	Virtual:   {kind: record.KindVirtual, selects: true, read: readVirtuals},
	Hiding:    {kind: record.KindHiddenTools, restricts: true, read: readHiddenTools},
	Override:  {kind: record.KindUpstream, restricts: true, read: readOverrides},
}

// An effect is what a restricting pattern does to the tools that it selects.
type effect int

const (
	confines  effect = iota // it denies calls, or limits what they can do or return
	tolerates               // it only records or paces calls
	relabels                // it changes a hint, which confines a tool only if a condition reads the hint
)

// A collector receives the patterns and the conditions of rules.
type collector struct {
	rules      []Rule
	conditions []storedCondition
}

// A storedCondition is the condition of a rule, with the rule's resources.
type storedCondition struct {
	when      string
	resources []string
}

// add adds a copy of rule for each tool pattern in texts, which is one field of a record. A pattern that starts
// with "!" is an exception.
func (c *collector) add(rule Rule, updated record.LogTime, texts ...string) {
	var plain, negated []string
	for _, text := range texts {
		if excepted, ok := strings.CutPrefix(text, "!"); ok {
			negated = append(negated, excepted)
		} else {
			plain = append(plain, text)
		}
	}
	c.addList(rule, updated, plain)
	rule.Except = true
	c.addList(rule, updated, negated)
}

func (c *collector) addList(rule Rule, updated record.LogTime, list []string) {
	rule.List = list
	for _, text := range list {
		if p, err := record.ParsePattern(text); err == nil && p.What == record.PatternTool {
			rule.field = append(rule.field, saved{p, updated.Time()})
		}
	}
	for _, p := range rule.field {
		rule.Pattern = p.Pattern
		c.rules = append(c.rules, rule)
	}
}

func readGuardrails(view *fsm.View, c *collector) error {
	for o, err := range view.Objects(0, record.GuardrailKind, "") {
		if err != nil {
			return err
		}
		spec, _ := o.Decode() // loading the guardrails reports the error
		g, ok := spec.(*record.Guardrail)
		if !ok {
			continue
		}
		rule := Rule{Source: Guardrail, Name: o.Name}
		if g.Observe {
			rule.effect = tolerates
		} else {
			c.conditions = append(c.conditions, storedCondition{g.When, g.On})
		}
		c.add(rule, o.Updated, g.On...)
		rule.Except = true
		c.add(rule, o.Updated, g.Except...)
	}
	return nil
}

func readLimits(view *fsm.View, c *collector) error {
	for l, err := range view.Limits(0, "") {
		if err != nil {
			return err
		}
		rule := Rule{Source: Limit, Name: l.Name}
		if l.Limit > 0 {
			rule.effect = tolerates
		}
		c.add(rule, l.Updated, l.Resources...)
	}
	return nil
}

func readRoles(view *fsm.View, c *collector) error {
	for r, err := range view.Roles(0) {
		if err != nil {
			return err
		}
		c.add(Rule{Source: Role, Name: r.Name}, r.Updated, r.Resources...)
		c.conditions = append(c.conditions, storedCondition{r.When, r.Resources})
	}
	return nil
}

func readGrants(view *fsm.View, c *collector) error {
	for g, err := range view.Grants(0) {
		if err != nil {
			return err
		}
		for _, part := range g.Parts() {
			c.add(Rule{Source: Grant, Name: g.Role}, g.At, part.On...)
		}
	}
	return nil
}

func readVirtuals(view *fsm.View, c *collector) error {
	for v, err := range view.Virtuals(0, "") {
		if err != nil {
			return err
		}
		var tools []string
		for _, item := range v.Items {
			if strings.HasPrefix(item.Of, string(record.PatternTool)+"/") {
				tools = append(tools, item.Of)
			}
		}
		c.add(Rule{Source: Virtual, Name: v.Name}, v.Updated, tools...)
	}
	return nil
}

func readHiddenTools(view *fsm.View, c *collector) error {
	hidden, err := view.HiddenTools(0)
	if err != nil {
		return err
	}
	first := len(c.rules)
	for _, r := range hidden.Rules {
		c.add(Rule{Source: Hiding, Except: r.Shown}, r.At, r.Of)
	}
	added := c.rules[first:]
	fields := make(map[bool][]saved)
	for _, r := range added {
		fields[r.Except] = append(fields[r.Except], r.field...)
	}
	for i := range added {
		added[i].field = fields[added[i].Except]
	}
	return nil
}

// readOverrides omits the exceptions and the hint read_only. A tool that loses them is only restricted more.
func readOverrides(view *fsm.View, c *collector) error {
	for u, err := range view.Upstreams(0, "") {
		if err != nil {
			return err
		}
		for _, o := range u.Overrides {
			if !o.Restricts() {
				continue
			}
			rule := Rule{Source: Override, Name: u.Alias, Override: &o}
			if len(o.Set) == 0 {
				rule.effect = relabels
			}
			var tools []string
			for _, name := range o.Tools {
				tools = append(tools, string(record.PatternTool)+"/"+u.Alias+"/"+name)
			}
			c.add(rule, u.Updated, tools...)
		}
	}
	return nil
}
