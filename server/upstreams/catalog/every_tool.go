package catalog

import (
	"slices"
)

// EveryTool returns the tools that a client could miss, in list order: those of All, those of disabled
// upstreams, and the names of quarantined tools. If virtual is not empty, it returns only the tools that this
// virtual server selects, under its names for them.
func (e *Snapshot) EveryTool(virtual string) (tools []*Item) {
	for _, s := range slices.AppendSeq(slices.Clone(e.All.disabled), e.All.Slices()) {
		tools = append(tools, s.items[Tool]...)
		for _, q := range s.Quarantined {
			if public := publicName(s.Alias+separator, q.Name); q.Kind == Tool && q.Name != "" && s.Tool(q.Name) == nil {
				tools = append(tools, &Item{Kind: Tool, Alias: s.Alias, Name: q.Name, Public: public, listed: public})
			}
		}
	}
	if v, ok := e.Virtual(virtual); ok {
		selected := slices.Clone(v.Items(Tool))
		for _, i := range tools {
			at := slices.IndexFunc(v.Virtual.items, func(by selectedItem) bool { return i.MatchedBy(by.of) })
			if at >= 0 && !e.Shown.slices[i.Alias].Has(Tool, i.Public) {
				by := &v.Virtual.items[at]
				selected = append(selected, by.publicItem(i, by.name(i)))
			}
		}
		tools = selected
	}
	slices.SortFunc(tools, compareItems)
	return tools
}
