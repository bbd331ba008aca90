package upstreams

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// addOverrides completes the overrides of u, and checks the new rules against the listing. A request without
// the field retains the stored rules, so that a client which does not know overrides cannot remove one.
func (h *Handlers) addOverrides(ctx context.Context, c *operation.Call, u *record.Upstream) error {
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	old, err := operation.Optional(view.Upstream(0, u.Alias))
	if err != nil {
		return err
	}
	if u.Overrides == nil && old.Alias == "" {
		return inheritOverrides(view, u)
	}
	if u.Overrides == nil {
		u.Overrides = old.Overrides
	}
	if len(u.Overrides) == 0 || old.Compare(u).Has(record.ClassAddress) { // the listing describes the old address
		return nil
	}
	snapshot, _ := h.Names.Catalog.Current(ctx) // stale is fine: a tool that does not fit is withheld
	return checkNewOverrides(listedTools(snapshot, u.Alias), &old, u)
}

// inheritOverrides gives the new upstream u the restricting overrides of the removed upstream with its name.
func inheritOverrides(view *fsm.View, u *record.Upstream) error {
	review, err := view.Review(0, u.Alias)
	if err != nil {
		return err
	}
	u.Overrides = review.History.Overrides
	if len(u.Overrides) > 0 && u.Transport == record.TransportClient {
		return fault.New(fault.Conflict, "cannot add upstream %s: the removed server of that name had tool overrides, which a server in its clients cannot have", u.Alias).
			WithHint("choose another name; to drop the overrides, run: mcpraft tools forget %s", u.Alias)
	}
	return nil
}

func listedTools(snapshot *catalog.Snapshot, alias string) []*catalog.Item {
	if s, ok := snapshot.All.Slice(alias); ok {
		return s.Items(catalog.Tool)
	}
	return nil
}

func selectedBy(r *record.ToolOverride, tools []*catalog.Item) []*catalog.Item {
	return slices.DeleteFunc(slices.Clone(tools), func(i *catalog.Item) bool { return !r.Selects(i.Name) })
}

// checkNewOverrides rejects a new rule that cannot have the intended effect on the listed tools. A rule that
// old has stays valid when the server changes.
func checkNewOverrides(tools []*catalog.Item, old, next *record.Upstream) error {
	if err := next.Validate(); err != nil || len(tools) == 0 {
		return err
	}
	for _, r := range next.Overrides {
		if slices.ContainsFunc(old.Overrides, r.Equal) {
			continue
		}
		selected := selectedBy(&r, tools)
		if isForFutureTools := len(r.Set) == 0 && strings.Contains(r.Tools[0], "*"); len(selected) == 0 && !isForFutureTools {
			return errNoTools(next.Alias, r.Tools[0])
		}
		for _, name := range slices.Sorted(maps.Keys(r.Set)) {
			if err := checkFixedArgument(selected, name, r.Set[name]); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkFixedArgument rejects a fixed argument that would withhold all of the tools.
func checkFixedArgument(tools []*catalog.Item, name string, value record.JSONText) error {
	example, reason := tools[0], "no selected tool has it"
	for _, i := range tools {
		if catalog.Misfit(i.Raw, name, value) == "" {
			return nil
		} else if mcp.Field(i.Raw, "inputSchema", "properties", name) != nil {
			example, reason = i, fmt.Sprintf("no selected tool accepts the value %.80s", value)
		}
	}
	return fault.New(fault.Invalid, "cannot fix the argument %.80q: %s", name, reason).
		AtField("set").
		WithHint("correct --set (in a document or the API: set); to see the arguments, run: mcpraft tools show %s", example.Public)
}

func errNoTools(alias, pattern string) error {
	return fault.New(fault.Invalid, "cannot override %.80q: it selects no tool of %s", pattern, alias).
		AtField("tools").
		WithHint("to list the tools, run: mcpraft tools ls %s --all; a document names them without the prefix %[1]s__", alias)
}

func (h *Handlers) overrideTools(ctx context.Context, c *operation.Call, r *adminapi.OverrideToolsRequest) (done adminapi.OverriddenTools, info adminapi.Info, err error) {
	if err := operation.RejectOptions(r.WriteOptions, false, true, "a rule replaces the rule for the same tools"); err != nil {
		return done, info, err
	}
	if r.DryRun {
		c.Action = "tools.preview_override" // the audit log must not show a change
	}
	u, done, info, err := h.planOverride(ctx, c, &r.OverrideToolsSpec)
	if err != nil {
		return done, info, err
	}
	put := &fsm.PutUpstream{Upstream: u, IfRevision: cmp.Or(r.IfMatch, u.Revision)}
	if r.DryRun {
		_, err = c.CheckOwners(ctx, r.WriteOptions, put)
		return done, info, err
	}
	done.Receipt, info, err = objects.WriteIfChanged(ctx, c, r.WriteOptions, r, put)
	return done, info, err
}

// planOverride returns the upstream after the change r, and the effect of the change.
func (h *Handlers) planOverride(ctx context.Context, c *operation.Call, r *adminapi.OverrideToolsSpec) (next record.Upstream, plan adminapi.OverriddenTools, info adminapi.Info, err error) {
	view, info, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return next, plan, info, err
	}
	defer view.Close()
	snapshot, err := h.Names.Catalog.Current(ctx)
	if err != nil {
		return next, plan, info, err
	}
	alias, rule, invalid := ruleOf(snapshot, r)
	old, err := overridable(view, alias)
	if err = cmp.Or(invalid, err); err != nil {
		return next, plan, info, err
	}
	tools := listedTools(snapshot, alias)
	if next = old; r.Remove {
		next.Overrides, err = withoutOverride(&old, rule)
	} else if next.Overrides, err = withOverride(&old, rule, tools); err == nil {
		err = checkNewOverrides(tools, &old, &next)
	}
	rule.Hint = "" // selects by its pattern
	plan = adminapi.OverriddenTools{Server: alias, Tools: len(selectedBy(&rule, tools)), Overrides: append([]record.ToolOverride{}, next.Overrides...)}
	plan.Removed = slices.DeleteFunc(slices.Clone(old.Overrides), func(o record.ToolOverride) bool { return slices.ContainsFunc(next.Overrides, o.Equal) })
	for _, replaced := range plan.Removed {
		for _, name := range slices.Sorted(maps.Keys(replaced.Set)) {
			if _, retained := r.Set[name]; !retained && !r.Remove {
				plan.Lifted = append(plan.Lifted, "the fixed argument "+name)
			}
		}
		if replaced.Hint == record.HintDestructive && r.Hint == "" && !r.Remove {
			plan.Lifted = append(plan.Lifted, "the hint destructive")
		}
	}
	for _, i := range tools {
		if reason := catalog.EffectiveTool(next.Overrides, i.Name, i.Raw).Withheld; reason != "" && i.Effective.Withheld == "" && snapshot.Hidden(alias, i.Name) == nil {
			plan.Withheld = append(plan.Withheld, adminapi.WithheldTool{Name: i.Public, Reason: reason})
		}
	}
	return next, plan, info, err
}

// ruleOf returns the upstream that r names, and r as a rule with one pattern in that upstream's names.
func ruleOf(snapshot *catalog.Snapshot, r *adminapi.OverrideToolsSpec) (alias string, rule record.ToolOverride, err error) {
	if changes := len(r.Set) > 0 || r.Hint != ""; r.Remove == changes || r.Remove && len(r.Except) > 0 {
		return "", rule, fault.New(fault.Invalid, "invalid override: must either have a fixed argument or a hint, or only remove an override")
	}
	var names []string
	for i, text := range append([]string{r.Tools}, r.Except...) {
		p, err := snapshot.Pattern(text)
		switch {
		case i == 0 && err != nil:
			return "", rule, err
		case i == 0 && (p.What != record.PatternTool || !p.OneServer()):
			return "", rule, fault.New(fault.Invalid, "invalid pattern %.80q: must select tools of one server", text).
				AtField("tools").
				WithHint("start it with the server's name, as in crm__*")
		case i == 0:
			alias = p.Server
		case err != nil || p.What != record.PatternTool || p.Server != alias:
			return "", rule, fault.New(fault.Invalid, "invalid exception %.80q: must select tools of %s", text, alias).
				AtField("except").
				WithHint("write --except %s__NAME (in the API: except)", alias)
		}
		if i > 0 || p.One() { // a restricting pattern also matches the listed names
			p = snapshot.ByOwnNames(p)
		}
		names = append(names, strings.TrimPrefix(p.Restricting().String(), "tool/"+alias+"/"))
	}
	return alias, record.ToolOverride{Tools: names[:1], Except: names[1:], Set: r.Set, Hint: r.Hint}, nil
}

// overridable returns an upstream whose tools can have overrides.
func overridable(view *fsm.View, alias string) (record.Upstream, error) {
	u, err := view.Upstream(0, alias)
	switch {
	case fault.Of(err) == fault.NotFound:
		err = fault.As(err).WithHint("an override applies to an upstream, and thereby to its virtual servers; to list the upstreams, run: mcpraft upstreams ls")
	case u.Transport == record.TransportREST:
		err = fault.New(fault.Invalid, "cannot override the tools of %s: it is a REST API", alias).
			WithHint("to fix an argument, run: mcpraft upstreams set %s --set NAME=VALUE; to change a hint, set read_only in the operation", alias)
	case u.Transport == record.TransportClient:
		err = fault.New(fault.Invalid, "cannot override the tools of %s: it runs in its clients", alias).
			WithHint("restrict its arguments with a guardrail: mcpraft guardrails put --help")
	}
	return u, err
}

// withOverride returns the overrides of u with rule in place of those for the same tools. The hint read_only
// allows more, so a pattern with that hint becomes a separate rule for the tools that it selects now.
func withOverride(u *record.Upstream, rule record.ToolOverride, tools []*catalog.Item) ([]record.ToolOverride, error) {
	rules := slices.Clone(u.Overrides)
	if rule.Hint == record.HintReadOnly && strings.Contains(rule.Tools[0], "*") {
		exact := record.ToolOverride{Hint: record.HintReadOnly}
		rule.Hint = ""
		for _, i := range selectedBy(&rule, tools) {
			exact.Tools = append(exact.Tools, i.Name)
		}
		if len(exact.Tools) == 0 {
			return nil, errNoTools(u.Alias, rule.Tools[0])
		}
		if !slices.ContainsFunc(rules, exact.Equal) {
			rules = append(rules, exact)
		}
		if len(rule.Set) == 0 {
			return rules, nil
		}
	}
	if slices.ContainsFunc(rules, rule.Equal) {
		return rules, nil
	}
	return append(slices.DeleteFunc(rules, func(o record.ToolOverride) bool { return slices.Equal(o.Tools, rule.Tools) }), rule), nil
}

// withoutOverride returns the overrides of u without the pattern of rule. If no override has that pattern,
// it removes the hint read_only from the names that it matches.
func withoutOverride(u *record.Upstream, rule record.ToolOverride) ([]record.ToolOverride, error) {
	isStored := slices.ContainsFunc(u.Overrides, func(o record.ToolOverride) bool { return slices.Contains(o.Tools, rule.Tools[0]) })
	var kept []record.ToolOverride
	for _, o := range u.Overrides {
		o.Tools = slices.DeleteFunc(slices.Clone(o.Tools), func(name string) bool {
			return name == rule.Tools[0] || !isStored && !o.Restricts() && rule.Selects(name)
		})
		if len(o.Tools) > 0 {
			kept = append(kept, o)
		}
	}
	if record.SameOverrides(kept, u.Overrides) {
		return nil, fault.New(fault.NotFound, "upstream %s has no override for %.80q", u.Alias, rule.Tools[0]).
			WithHint("use a pattern exactly as mcpraft tools override lists it")
	}
	return kept, nil
}
