package dispatch

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// A Selection is an exchange.Selection as a catalog.Visibility. It knows no permissions.
type Selection exchange.Selection

// Sees reports whether an item is selected.
func (s Selection) Sees(i *catalog.Item) bool {
	if i.Kind != catalog.Tool {
		return s.includes(i.Alias, nil)
	}
	return s.includes(i.Alias, i)
}

// includes reports whether s has a tool or, if tool is nil, the prompts and resources of a server.
func (s Selection) includes(server string, tool *catalog.Item) bool {
	return s.selects(server, func(e exchange.SelectionEntry) bool { return tool != nil && tool.SelectedBy(e.Pattern, e.Excludes) })
}

// Reaches reports whether s can have any item of a server. The client can then read the server's
// resources, because the results and the views of tools refer to them.
func (s Selection) Reaches(server string) bool {
	return s.selects(server, func(e exchange.SelectionEntry) bool { return !e.Excludes })
}

// selects evaluates s for one server. applies decides the entries that name tools.
func (s Selection) selects(server string, applies func(exchange.SelectionEntry) bool) bool {
	included := s == ""
	for _, e := range exchange.Selection(s).Entries() {
		if (e.Excludes || !included) && e.MatchServer(server) && (e.WholeServer || applies(e)) {
			if e.Excludes {
				return false
			}
			included = true
		}
	}
	return included
}

// allows reports whether a client with the selection s can use the item of t.
func (s Selection) allows(t *Target) bool {
	if t.kind == record.PatternResource {
		return s.Reaches(t.server)
	}
	return s.includes(t.server, t.tool)
}

// Unmatched returns the entries of s that match nothing in v, which are probably misspelled.
func (s Selection) Unmatched(v *catalog.View) (entries []string) {
	for text, e := range exchange.Selection(s).Entries() {
		found := false
		for listed := range v.Slices() {
			matches := func(i *catalog.Item) bool { return i.SelectedBy(e.Pattern, e.Excludes) }
			found = found || e.MatchServer(listed.Alias) && (e.WholeServer && !listed.Empty() || slices.ContainsFunc(listed.Items(catalog.Tool), matches))
		}
		if !found {
			entries = append(entries, text)
		}
	}
	return entries
}
