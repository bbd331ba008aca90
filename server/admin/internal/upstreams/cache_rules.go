package upstreams

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// cacheRulesOf returns the cache rules to store for an upstream. If r.Cache is nil, it returns the
// existing rules.
func (h *Handlers) cacheRulesOf(ctx context.Context, c *operation.Call, r *adminapi.PutUpstreamRequest) ([]record.CacheRule, error) {
	var old record.Upstream
	if r.IfMatch != 0 {
		view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
		if err != nil {
			return nil, err
		}
		defer view.Close()
		if old, err = view.Upstream(0, r.Alias); err != nil && fault.Of(err) != fault.NotFound { // if it is missing, the write itself fails
			return nil, err
		}
	}
	if r.Cache == nil {
		return old.Cache, nil
	}
	snapshot, _ := h.Names.Catalog.Current(ctx) // stale is fine: each call is checked against the latest catalog
	listed, _ := snapshot.All.Slice(r.Alias)
	var rules []record.CacheRule
	for _, given := range r.Cache[:min(len(r.Cache), record.MaxCacheRules+1)] {
		rule := given.Record()
		if writer := onlyWriters(listed, &rule); writer != "" && !slices.Contains(old.Cache, rule) {
			return nil, fault.New(fault.Invalid, "cannot cache results of %s: %s does not mark the tool %s as read-only, and a cache hit does not run the tool", rule.Name, r.Alias, writer).
				WithHint("if you know that the tool changes nothing, add --allow-mutating (in the API: even_if_it_writes)")
		}
		rules = append(rules, rule)
	}
	return rules, nil
}

// onlyWriters returns a tool that rule matches if none of the matching tools is read-only. It
// returns "" otherwise, or if the rule sets EvenIfItWrites.
func onlyWriters(listed *catalog.Slice, rule *record.CacheRule) (writer string) {
	if listed == nil || rule.EvenIfItWrites {
		return ""
	}
	for _, tool := range listed.Items(catalog.Tool) {
		switch {
		case rule.Fit(record.CacheTool, tool.Name) == 0:
		case tool.ReadOnly:
			return ""
		case writer == "":
			writer = tool.Name
		}
	}
	return writer
}
