package toolrules

import (
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// Restrictions holds the rules that a tool can escape by a new name, or by a new name of an argument.
type Restrictions struct {
	named      []record.Pattern // of guardrails, exceptions of roles and hidden tools
	conditions []condition      // of guardrails and roles
}

// ReadRestrictions returns the restrictions in view. A guardrail that only observes restricts nothing.
func ReadRestrictions(view *fsm.View) (r Restrictions, _ error) {
	var virtuals []string
	for v, err := range view.Virtuals(0, "") {
		if err != nil {
			return r, err
		}
		virtuals = append(virtuals, v.Name)
	}
	for o, err := range view.Objects(0, record.GuardrailKind, "") {
		if err != nil {
			return r, err
		}
		spec, _ := o.Decode() // loading the guardrails reports the error
		if g, ok := spec.(*record.Guardrail); ok && !g.Observe {
			r.addNamed(g.On...)
			r.addCondition(g.When, g.On, virtuals)
		}
	}
	for role, err := range view.Roles(0) {
		if err != nil {
			return r, err
		}
		for _, text := range role.Resources {
			if text, isException := strings.CutPrefix(text, "!"); isException {
				r.addNamed(text)
			}
		}
		r.addCondition(role.When, role.Resources, virtuals)
	}
	hidden, err := view.HiddenTools(0)
	for _, rule := range hidden.Rules {
		if !rule.Shown {
			r.addNamed(rule.Of)
		}
	}
	return r, err
}

func (r *Restrictions) addNamed(resources ...string) {
	for _, text := range resources {
		if p, err := record.ParsePattern(text); err == nil && p.What == record.PatternTool && strings.Trim(p.Name, "*") != "" {
			r.named = append(r.named, p)
		}
	}
}

// A condition is the condition of a rule, at the tools of one of the rule's resources.
type condition struct {
	on    record.Pattern
	words []string // its variables, field names and strings, which include every name that it reads
	texts []string // only its strings
}

var conditionWord = regexp.MustCompile(`'[^']*'|"[^"]*"|\b(?:caller|tool)\.\w+|\w+`)

func (r *Restrictions) addCondition(when string, resources, virtuals []string) {
	words := conditionWord.FindAllString(when, -1)
	var texts []string
	for i, word := range words {
		if words[i] = strings.Trim(word, `'"`); words[i] != word && words[i] != "" {
			texts = append(texts, words[i])
		}
	}
	if !slices.Contains(words, "args") && !slices.Contains(words, "tool.name") {
		return
	}
	for _, text := range resources {
		p, err := record.ParseResource(text) // fails for an exception
		isVirtual := slices.ContainsFunc(virtuals, func(name string) bool { return p.Match(record.PatternServer, "", name) })
		if p.What == record.PatternAll || isVirtual { // a virtual server can select from any upstream
			p, err = record.ParsePattern("tool/*/*")
		} else if p.What == record.PatternServer {
			p, err = record.ParsePattern("tool" + strings.TrimPrefix(text, "server") + "/*")
		}
		if err == nil && p.What == record.PatternTool {
			r.conditions = append(r.conditions, condition{p, words, texts})
		}
	}
}

// mentions reports whether a string in c matches the name of a tool, as a part or as a regular expression. If in
// doubt, it does.
func (c *condition) mentions(tools []string) bool {
	return slices.ContainsFunc(c.texts, func(text string) bool {
		pattern, err := regexp.Compile(text)
		return err != nil || slices.ContainsFunc(tools, pattern.MatchString)
	})
}

// Reaches reports whether an upstream can have a Guard, for a caller who does not know its tools.
func (r *Restrictions) Reaches(alias string) bool {
	return r.Guard(alias, nil, false) != nil || slices.ContainsFunc(r.named, func(p record.Pattern) bool { return p.MatchServer(alias) })
}

// A Guard holds the restrictions at one upstream.
type Guard struct {
	Names bool // a restriction names some of its tools, so new names need an approval

	alias      string
	conditions []condition
}

// Guard returns the restrictions at the upstream alias, or nil if there are none. A rule for several upstreams
// names tools only where it has had a match. tools therefore includes record.Slice.Removed, and waiting reports
// whether record.Slice.Waiting has a tool, which can be the match of a condition or its replacement.
func (r *Restrictions) Guard(alias string, tools []string, waiting bool) *Guard {
	g := &Guard{alias: alias}
	g.Names = slices.ContainsFunc(r.named, func(p record.Pattern) bool {
		return p.MatchServer(alias) && (p.OneServer() || slices.ContainsFunc(tools, func(name string) bool { return g.covers(p, name) }))
	})
	for _, c := range r.conditions {
		if c.on.MatchServer(alias) {
			g.conditions = append(g.conditions, c)
			g.Names = g.Names || slices.Contains(c.words, "tool.name") && (c.on.OneServer() || waiting || c.mentions(tools))
		}
	}
	if !g.Names && g.conditions == nil {
		return nil
	}
	return g
}

func (g *Guard) covers(p record.Pattern, tool string) bool {
	return Selects(p, true, record.NameLookup(nil).Tool(g.alias, tool))
}

// Applies reports whether a restriction can still depend on the name or the arguments of a tool.
func (g *Guard) Applies(tool string) bool {
	return g.Names || slices.ContainsFunc(g.conditions, func(c condition) bool { return g.covers(c.on, tool) })
}

// Mentions reports whether a condition can select a tool by its name.
func (g *Guard) Mentions(tool string) bool {
	return slices.ContainsFunc(g.conditions, func(c condition) bool { return slices.Contains(c.words, "tool.name") && c.mentions([]string{tool}) })
}

// Reads reports whether a condition on a tool can read an argument, at any depth, with the given name.
func (g *Guard) Reads(tool, argument string) bool {
	return slices.ContainsFunc(g.conditions, func(c condition) bool { return slices.Contains(c.words, argument) && g.covers(c.on, tool) })
}
