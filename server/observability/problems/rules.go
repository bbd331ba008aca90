package problems

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/toolrules"
)

// OfRules returns the problems of the rules that have lost their last tool in a listing. An incomplete listing
// has none.
func OfRules(rules []toolrules.Rule, listing *catalog.Slice) (list []adminapi.Problem) {
	if listing.Truncated || listing.Outdated(record.PatternTool) {
		return nil
	}
	var listed []string
	for _, i := range listing.Items(catalog.Tool) {
		listed = append(listed, i.Name)
	}
	for _, q := range listing.Quarantined { // the server still has them
		listed = append(listed, q.Name)
	}
	for _, r := range rules {
		tool, lost := r.Lost(listing.Alias, listing.Removed, listed)
		if !lost || r.IsReviewed(listing.Alias, tool, listing.Listed) {
			continue
		}
		rule, fix := describeRule(&r, listing.Alias)
		ifGone := "update the rule without it"
		if !r.Pattern.OneServer() {
			ifGone = "use its former name"
		}
		p := adminapi.Problem{
			Level: adminapi.ProblemFail, Kind: adminapi.ProblemRuleUnmatched, Upstream: listing.Alias,
			Text:     fmt.Sprintf("%s no longer applies at %s: the server has renamed or removed the tool %s, the last match of %s", rule, listing.Alias, tool, r.Pattern),
			NextStep: fmt.Sprintf("Find the tool's NEW_NAME with mcpraft tools ls %s --all. If the tool is gone, %s. To correct the rule, run: mcpraft %s", listing.Alias, ifGone, fix),
		}
		if !r.Restricts() && !r.Except { // users lose a tool, but no protection is lost
			p.Level = adminapi.ProblemWarn
		}
		if !slices.Contains(list, p) { // many grants can have the same pattern
			list = append(list, p)
		}
	}
	return list
}

// describeRule returns the name of r, and the command that applies r to a renamed tool of the upstream alias.
func describeRule(r *toolrules.Rule, alias string) (name, fix string) {
	old, renamed := r.Pattern.String(), "tool/"+alias+"/NEW_NAME"
	list := append(slices.Clone(r.List), renamed)
	if r.Pattern.OneServer() { // otherwise it still applies at other servers
		list = slices.DeleteFunc(list, func(text string) bool { return text == old })
	}
	flag, of := " --on ", ""
	if r.Except {
		flag, of = " --except ", "an exception of "
	}
	put := " put " + shell.Quote(r.Name) + flag + shell.Quote(strings.Join(list, ","))
	switch r.Source {
	case toolrules.Guardrail:
		return of + "guardrail " + r.Name, "guardrails" + put
	case toolrules.Limit:
		return of + "rate limit " + r.Name, "limits" + put
	case toolrules.Role:
		return of + "role " + r.Name, "auth roles" + put
	case toolrules.Virtual:
		return "an item of virtual server " + r.Name, "virtual put " + r.Name + " --tools " + shell.Quote(strings.Join(list, ","))
	case toolrules.Override:
		return "an override", "tools override " + renamed + overrideFlags(r.Override) + " && mcpraft tools override " + shell.Quote(old) + " --remove"
	case toolrules.Grant:
		return of + "a grant of role " + r.Name, "auth grant " + r.Name + " SUBJECT --on " + renamed + " && mcpraft auth revoke " + r.Name + " SUBJECT --on " + shell.Quote(old)
	}
	do, undo := "hide", "unhide"
	if r.Except {
		do, undo = undo, do
	}
	if fix = "tools " + do + " " + renamed; r.Pattern.OneServer() {
		fix += " && mcpraft tools " + undo + " " + shell.Quote(old) // last, because the old rule holds the new name
	}
	return of + "a rule that hides tools", fix
}

// overrideFlags returns the flags of tools override that repeat o for one tool.
func overrideFlags(o *record.ToolOverride) (flags string) {
	for _, argument := range slices.Sorted(maps.Keys(o.Set)) {
		flags += " --set " + shell.Quote(argument+":="+string(o.Set[argument]))
	}
	if o.Hint == record.HintDestructive {
		flags += " --destructive"
	}
	return flags
}
