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
	named      []record.Pattern // of the rules that deny or confine tools
	conditions []condition      // of guardrails and roles
}

// ReadRestrictions returns the restrictions among the rules that All returns, and the conditions of those rules.
func ReadRestrictions(view *fsm.View) (Restrictions, error) {
	var r Restrictions
	var found collector
	for _, source := range sources {
		if source.selects { // a cluster can have very many grants
			continue
		}
		if err := source.read(view, &found); err != nil {
			return r, err
		}
	}
	var virtuals []string
	for v, err := range view.Virtuals(0, "") {
		if err != nil {
			return r, err
		}
		virtuals = append(virtuals, v.Name)
	}
	var hintReaders []record.Pattern
	for _, stored := range found.conditions {
		for _, c := range parseCondition(stored, virtuals) {
			if c.reads("args") || c.reads("tool.name") {
				r.conditions = append(r.conditions, c)
			}
			if c.reads("tool.read_only") || c.reads("tool.destructive") {
				hintReaders = append(hintReaders, c.on)
			}
		}
	}
	for _, rule := range found.rules {
		namesTools := strings.Trim(rule.Pattern.Name, "*") != ""
		hintIsRead := rule.effect == relabels && slices.ContainsFunc(hintReaders, rule.Pattern.Meets)
		if rule.Restricts() && namesTools && (rule.effect == confines || hintIsRead) {
			r.named = append(r.named, rule.Pattern)
		}
	}
	return r, nil
}

// A condition is the condition of a rule, at the tools of one of the rule's resources.
type condition struct {
	on    record.Pattern
	words []string // its variables, field names and strings, which include every name that it reads
	texts []string // only its strings
}

var conditionWord = regexp.MustCompile(`'[^']*'|"[^"]*"|\b(?:caller|tool)\.\w+|\w+`)

func (c *condition) reads(word string) bool { return slices.Contains(c.words, word) }

// parseCondition returns a condition for each resource of stored that can have tools.
func parseCondition(stored storedCondition, virtuals []string) (list []condition) {
	words := conditionWord.FindAllString(stored.when, -1)
	if len(words) == 0 {
		return nil
	}
	var texts []string
	for i, word := range words {
		words[i] = strings.Trim(word, `'"`)
		if words[i] != word && words[i] != "" {
			texts = append(texts, words[i])
		}
	}
	for _, text := range stored.resources {
		p, err := record.ParseResource(text) // fails for an exception
		isVirtual := slices.ContainsFunc(virtuals, func(name string) bool { return p.Match(record.PatternServer, "", name) })
		if p.What == record.PatternAll || isVirtual { // a virtual server can select from any upstream
			p, err = record.ParsePattern("tool/*/*")
		} else if p.What == record.PatternServer {
			p, err = record.ParsePattern("tool" + strings.TrimPrefix(text, "server") + "/*")
		}
		if err == nil && p.What == record.PatternTool {
			list = append(list, condition{p, words, texts})
		}
	}
	return list
}

// mentions reports whether a string in c matches the name of a tool, as a part or as a regular expression. If in
// doubt, it does.
func (c *condition) mentions(tools []string) bool {
	return slices.ContainsFunc(c.texts, func(text string) bool {
		pattern, err := regexp.Compile(text)
		return err != nil || slices.ContainsFunc(tools, pattern.MatchString)
	})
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
