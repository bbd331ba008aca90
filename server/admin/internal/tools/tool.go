package tools

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

func (h *Handlers) tools(ctx context.Context, c *operation.Call, r *adminapi.ToolsRequest) (adminapi.Page[adminapi.Tool], adminapi.Info, error) {
	var none adminapi.Page[adminapi.Tool]
	limit, err := operation.PageLimit(r.Limit)
	if err = cmp.Or(err, operation.CheckQuery(r.Query)); err != nil {
		return none, adminapi.Info{}, err
	}
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Bounded)
	if err != nil {
		return none, info, err
	}
	defer view.Close()
	snapshot, err := h.Names.Catalog.Current(ctx)
	if err != nil {
		return none, info, err
	}
	items, via := snapshot.All.Items(catalog.Tool), ""
	verdictOf := func(tool record.Pattern, _ string) (adminapi.Verdict, error) {
		return cmp.Or(lookup.Absence(snapshot, tool), adminapi.Verdict{State: adminapi.ToolAvailable, Listed: true, Callable: true}), nil
	}
	if as := callerOf(r); as != nil {
		if verdictOf, err = h.Roles.Verdicts(ctx, c, r.ReadOptions, as); err != nil {
			return none, info, err
		}
		if _, ok := snapshot.Virtual(r.Server); ok {
			via = r.Server
		}
		items = snapshot.EveryTool(via)
	}
	tools := toolsOf(snapshot, items, r, via)
	if r.Server != "" && via == "" {
		u, err := view.Upstream(0, r.Server)
		if err != nil {
			return none, info, err
		}
		if u.Transport == record.TransportClient {
			tools = h.lastSeenTools(snapshot, &u, r)
		}
	}
	on := func(t *adminapi.Tool) record.Pattern {
		return record.Pattern{What: record.PatternTool, Server: t.Server, Name: t.Own}
	}
	page, err := operation.Collect(ctx, c, tools, limit, 0, operation.Listing[adminapi.Tool, adminapi.Tool]{
		Size: func(t *adminapi.Tool) int { return 1024 + len(t.Title) + len(t.Description) },
		Show: func(t *adminapi.Tool) adminapi.Tool { return *t },
		Key:  func(t *adminapi.Tool) string { return t.Name },
		On:   on,
	})
	for i := 0; i < len(page.Items) && err == nil; i++ {
		page.Items[i].Verdict, err = verdictOf(on(&page.Items[i]), via)
	}
	return page, info, err
}

// callerOf returns the caller whose verdicts r requests, or nil.
func callerOf(r *adminapi.ToolsRequest) *adminapi.Somebody {
	if r.As+r.Group == "" {
		return nil
	}
	as := &adminapi.Somebody{User: r.As}
	if token, ok := strings.CutPrefix(r.As, "token/"); ok {
		as = &adminapi.Somebody{Token: token}
	}
	if r.Group != "" {
		as.Groups = []string{r.Group}
	}
	return as
}

// toolsOf yields the items that match the filters of r. via is r.Server if that is a virtual server.
func toolsOf(snapshot *catalog.Snapshot, items []*catalog.Item, r *adminapi.ToolsRequest, via string) iter.Seq2[adminapi.Tool, error] {
	return func(yield func(adminapi.Tool, error) bool) {
		for _, i := range items {
			switch {
			case i.Public <= r.After, r.Server != via && r.Server != i.Alias, !containsWords(i.Public, r.Query):
			case r.Hidden != nil && *r.Hidden != snapshot.Hides(record.PatternTool, i.Alias, i.Name, nil):
			case !yield(toolOf(snapshot, i), nil):
				return
			}
		}
	}
}

// containsWords reports whether name contains each word of query, in any case.
func containsWords(name, query string) bool {
	return !slices.ContainsFunc(strings.Fields(strings.ToLower(query)), func(word string) bool { return !strings.Contains(strings.ToLower(name), word) })
}

func toolOf(snapshot *catalog.Snapshot, i *catalog.Item) adminapi.Tool {
	t := adminapi.Tool{Name: i.Public, Server: i.Alias, Own: i.Name, Tokens: i.Tokens()}
	t.Held, t.Withheld, t.Unapproved, t.OverrideWithholds = snapshot.Held(i), snapshot.Withheld(i), snapshot.AwaitsReview(i), i.Effective.Withheld
	t.Title, _ = mcp.Text(mcp.Field(i.Raw, "title"))
	t.Description, _ = mcp.Text(mcp.Field(i.Raw, "description"))
	t.Hidden = hiddenBy(snapshot, i.Alias, i.Name)
	return t
}

// hiddenBy returns the rule that hides a tool, or nil.
func hiddenBy(snapshot *catalog.Snapshot, alias, tool string) *adminapi.Hidden {
	rule := snapshot.Hidden(alias, tool)
	if rule == nil {
		return nil
	}
	return &adminapi.Hidden{Of: rule.Of, By: adminapi.Principal(rule.By), At: adminapi.TimeOf(rule.At.Time())}
}

// maxIncompatible is the number of tools whose schema problems an upstream's description includes.
const maxIncompatible = 64

// IncompatibleTools describes and counts the tools of s that model providers reject. It omits hidden
// tools, because hiding a tool solves the problem.
func IncompatibleTools(snapshot *catalog.Snapshot, s *catalog.Slice) (list []adminapi.IncompatibleTool, tools uint32) {
	for _, i := range s.Items(catalog.Tool) {
		if len(i.Incompatible) == 0 || snapshot.Hidden(i.Alias, i.Name) != nil {
			continue
		}
		if tools++; tools > maxIncompatible {
			continue
		}
		for _, p := range i.Incompatible {
			list = append(list, adminapi.IncompatibleTool{Name: i.Public, Providers: p.Providers, Reason: p.Reason, Fix: p.Fix})
		}
	}
	return list, tools
}

// WithheldByOverrides returns the first of the tools of s that an override withholds, and their number. Like
// IncompatibleTools, it omits hidden tools.
func WithheldByOverrides(snapshot *catalog.Snapshot, s *catalog.Slice) (first *adminapi.WithheldTool, tools uint32) {
	for _, i := range s.Items(catalog.Tool) {
		if i.Effective.Withheld != "" && snapshot.Hidden(i.Alias, i.Name) == nil {
			first, tools = cmp.Or(first, &adminapi.WithheldTool{Name: i.Public, Reason: i.Effective.Withheld}), tools+1
		}
	}
	return first, tools
}

// TokensOf estimates the number of model tokens that tools use.
func TokensOf(tools []*catalog.Item) (n int) {
	for _, i := range tools {
		n += i.Tokens()
	}
	return n
}

// latestCatalog returns a catalog snapshot that includes every change that any node has
// acknowledged, so that names resolve as the caller sees them.
func (h *Handlers) latestCatalog(ctx context.Context, c *operation.Call) (*catalog.Snapshot, error) {
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return nil, err
	}
	view.Close()
	return h.Names.Catalog.Current(ctx)
}

func (h *Handlers) hideTools(ctx context.Context, c *operation.Call, r *adminapi.HideToolsRequest) (adminapi.HiddenTools, adminapi.Info, error) {
	var none adminapi.HiddenTools
	if err := operation.RejectOptions(r.WriteOptions, true, false, "the latest rule for a tool always wins"); err != nil {
		return none, adminapi.Info{}, err
	}
	snapshot, err := h.latestCatalog(ctx, c)
	if err != nil {
		return none, adminapi.Info{}, err
	}
	of := make([]string, len(r.Tools))
	for i, text := range r.Tools {
		if of[i], err = patternOf(c, snapshot, fmt.Sprintf("tools[%d]", i), text); err != nil {
			return none, adminapi.Info{}, err
		}
		if !r.Show {
			of[i] = lookup.Restricting(of[i])
		}
		if on, _ := record.ParsePattern(of[i]); !c.CanSee(on) {
			return none, adminapi.Info{}, c.CheckAllowed(c.Route.Op.Name, on)
		}
	}
	receipt, info, err := c.WriteUnversioned(ctx, r.WriteOptions, r, &fsm.HideTools{Of: of, Show: r.Show})
	if err != nil {
		return none, info, err
	}
	answer := adminapi.HiddenTools{Receipt: receipt}
	answer.Tools, answer.Unmatched = countMatchingTools(snapshot, r.Tools, of, r.Show)
	return answer, info, nil
}

// countMatchingTools counts the tools that the patterns match. It also returns the original texts
// of the patterns that match nothing.
func countMatchingTools(snapshot *catalog.Snapshot, texts, of []string, show bool) (tools int, unmatched []string) {
	matched := make([]bool, len(of))
	patterns := make([]record.Pattern, len(of))
	for i := range of {
		patterns[i], _ = record.ParsePattern(of[i]) // already validated
	}
	for _, tool := range snapshot.All.Items(catalog.Tool) {
		hit := 0
		for i := range patterns {
			if tool.SelectedBy(patterns[i], !show) {
				matched[i], hit = true, 1
			}
		}
		tools += hit
	}
	for i, text := range texts {
		if !matched[i] {
			unmatched = append(unmatched, text)
		}
	}
	return tools, unmatched
}

// guardListTools returns the same error for a server that does not exist and for a server of another
// team.
func guardListTools(d *objects.Delegate, r *adminapi.ToolsRequest) error {
	if r.Server == "" || d.CanSeeServer(r.Server) {
		return nil
	}
	return d.CheckAllowed(d.Route.Op.Name, operation.ServerNamed(r.Server))
}

// patternOf returns the pattern to store for the text in a field of the request.
func patternOf(c *operation.Call, snapshot *catalog.Snapshot, field, text string) (string, error) {
	of, err := lookup.ParsePattern(c, snapshot, text)
	if fault.Of(err) == fault.Invalid {
		said := fault.As(err)
		return "", fault.At(field, said)
	}
	return of.String(), err
}
