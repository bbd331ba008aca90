package tools

import (
	"context"
	"fmt"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// guardHideTools authorizes the tools before the handler looks them up, so that its errors do not
// reveal the servers of other teams.
func guardHideTools(d *objects.Delegate, r *adminapi.HideToolsRequest) error {
	for i, text := range r.Tools {
		of, err := d.Resolver.Item(text)
		if err != nil {
			return operation.WithField(fmt.Sprintf("tools[%d]", i), err)
		}
		if err := d.CheckAllowed(d.Route.Op.Name, of); err != nil {
			return err
		}
	}
	return nil
}

// hiddenToolsKind declares the rules as one object, because their order matters. Replacing them
// therefore needs the permission on all tools.
func hiddenToolsKind() *objects.Kind {
	return objects.Singleton(&objects.Kind{
		Ops: adminapi.ObjectOps{Put: adminapi.OpHideTools, Show: adminapi.OpTools},
		Pattern: func(string) record.Pattern {
			return record.Pattern{What: record.PatternTool, Server: record.AnyServer, Prefix: true}
		},
		Check:   resolveHidingRules,
		Resolve: func(_ *objects.Planner, d *objects.Document) error { return resolveHidingRules(d) },
		Put:     putHiddenToolsDocument,
	}, (*fsm.View).HiddenTools, func(h *record.HiddenTools) (any, uint64) {
		spec := adminapi.HiddenToolsDocument{Rules: []adminapi.HidingRule{}}
		for _, r := range h.Rules {
			spec.Rules = append(spec.Rules, adminapi.HidingRule{Of: r.Of, Show: r.Shown})
		}
		return spec, h.Revision
	})
}

func resolveHidingRules(d *objects.Document) error {
	d.Restricts = nil
	return operation.Each("rules", d.Value.(*adminapi.HiddenToolsDocument).Rules, func(_ string, r *adminapi.HidingRule) error {
		of, err := lookup.EmptySnapshot().Pattern(r.Of)
		if err != nil {
			return err
		}
		if r.Of = of.String(); !r.Show {
			r.Of = of.Restricting().String()
			d.Restricts = append(d.Restricts, r.Of)
		}
		return record.ValidToolPatterns([]string{r.Of})
	})
}

// putHiddenToolsDocument replaces the rules. Tools that a command has hidden stay hidden, unless the
// document has a rule with the same pattern, or the plan is a revert.
func putHiddenToolsDocument(p *objects.Planner, d *objects.Document, old *objects.Stored) error {
	declared := d.Value.(*adminapi.HiddenToolsDocument).Rules
	return p.RunWith(adminapi.OpHideTools, new(adminapi.HideToolsRequest), func(ctx context.Context, c *operation.Call) error {
		if err := c.CheckAllowed(c.Route.Op.Name, d.Of.Pattern("")); err != nil {
			return err
		}
		var rules []record.HidingRule
		for _, r := range declared {
			rules = append(rules, record.HidingRule{Of: r.Of, Shown: r.Show})
		}
		for _, r := range objects.RecordOf[record.HiddenTools](old).Rules {
			named := slices.ContainsFunc(declared, func(other adminapi.HidingRule) bool { return other.Of == r.Of })
			if !r.Shown && !named && p.Reverts == "" && !slices.Contains(p.Owners[d.ID()].Restricts, r.Of) {
				rules = append(rules, record.HidingRule{Of: r.Of})
				p.Warn("%s stays hidden, because a command hid it; to show it, run: mcpraft tools unhide %s", r.Of, shell.Quote(r.Of))
			}
		}
		var hidden record.HiddenTools
		if err := hidden.Add(rules...); err != nil {
			return err
		}
		_, _, err := c.Write(ctx, adminapi.WriteOptions{}, nil, &fsm.PutHiddenTools{Rules: hidden.Rules, IfRevision: old.Revision})
		return err
	})
}
