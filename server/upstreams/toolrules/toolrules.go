// Package toolrules finds the rules that no longer apply, because their server has renamed or removed a tool.
//
// A pattern without a match can also be meant for future tools. To distinguish the two, the leader stores the
// result of [Removed] with each listing. [Rule.Lost] compares those tools with the current rules, so a corrected
// rule stops being reported immediately.
//
// [ReadRestrictions] finds the rules that such a change would lift, so that the catalog can hold the new tool.
package toolrules

import (
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Rule is one tool pattern of a rule.
type Rule struct {
	Source  Source
	Name    string // of the guardrail, the limit, the role, the virtual server or the overridden upstream
	Pattern record.Pattern
	Except  bool     // the pattern excludes tools from the rule
	List    []string // all resources in the same field of the rule

	Override *record.ToolOverride // for the source Override

	effect effect  // on the tools that the pattern selects
	field  []saved // the tool patterns in List; for hidden tools, all patterns with the same effect
}

// A saved is a pattern, with the time at which its rule last changed.
type saved struct {
	record.Pattern
	at time.Time
}

// Restricts reports whether the pattern of r restricts calls, as opposed to allowing them.
func (r *Rule) Restricts() bool { return sources[r.Source].restricts != r.Except }

// All returns the tool patterns of the rules in view.
func All(view *fsm.View) ([]Rule, error) {
	var found collector
	for _, source := range sources {
		if err := source.read(view, &found); err != nil {
			return nil, err
		}
	}
	return found.rules, nil
}

// Selects reports whether a rule with the pattern p applies to a tool. A restriction also applies to the other
// spellings of a name. The checks of a rule that is being saved use it too.
func Selects(p record.Pattern, restricts bool, tool record.ToolName) bool {
	return p.MatchTool(tool) || restricts && p.CoversTool(tool)
}

// Lost returns a tool of the upstream alias that r selects among former, if r selects none among listed.
func (r *Rule) Lost(alias string, former, listed []string) (tool string, lost bool) {
	if !r.Pattern.MatchServer(alias) {
		return "", false
	}
	selects := func(name string) bool {
		return Selects(r.Pattern, r.Restricts(), record.NameLookup(nil).Tool(alias, name))
	}
	if i := slices.IndexFunc(former, selects); i >= 0 && !slices.ContainsFunc(listed, selects) {
		return former[i], true
	}
	return "", false
}

// IsReviewed reports whether an administrator has responded to the loss of tool at the upstream alias. A pattern
// for several upstreams can still be needed elsewhere, so the response is a second pattern that names the upstream.
// It can have the former name, if the tool is gone. Other edits do not count.
func (r *Rule) IsReviewed(alias, tool string, listed time.Time) bool {
	name := record.NameLookup(nil).Tool(alias, tool)
	return slices.ContainsFunc(r.field, func(s saved) bool { return !s.OneServer() && Selects(s.Pattern, r.Restricts(), name) }) &&
		slices.ContainsFunc(r.field, func(s saved) bool { return s.OneServer() && s.MatchServer(alias) && s.at.After(listed) })
}

// Removed returns the value of record.Slice.Removed for the listing that replaces old. former and listed hold
// the tools of the two listings.
func Removed(view *fsm.View, old *record.Slice, former, listed []string) (removed []string, _ error) {
	sorted := slices.Sorted(slices.Values(listed))
	former = slices.DeleteFunc(slices.Clone(former), func(name string) bool { _, ok := slices.BinarySearch(sorted, name); return ok })
	if len(former)+len(old.Removed) == 0 {
		return nil, nil
	}
	rules, err := All(view)
	for _, restricts := range []bool{true, false} { // so that grants cannot crowd out restrictions
		for _, r := range rules {
			if r.Restricts() != restricts || len(removed) == record.MaxRemovedTools {
				continue
			}
			tool, lost := r.Lost(old.ID.Alias, former, listed)
			if !lost {
				tool, lost = r.Lost(old.ID.Alias, old.Removed, listed)
				lost = lost && !r.IsReviewed(old.ID.Alias, tool, old.Listed.Time())
			}
			if lost && !slices.Contains(removed, tool) {
				removed = append(removed, tool)
			}
		}
	}
	return removed, err
}
