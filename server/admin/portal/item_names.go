package portal

import (
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// This file names the items of past calls as the user's lists do. A virtual server hides the names of its
// upstreams and of their items.

// nameAt returns the name of an upstream's tool or prompt at a virtual server, or "" if the user's list
// there lacks it.
func (v *visit) nameAt(virtual, kind, upstream, name string) string {
	snapshot, _ := v.catalog.Current(v.r.Context()) // without it, no name is shown
	if snapshot == nil {
		return ""
	}
	whole, ok := snapshot.Virtual(virtual)
	if !ok {
		return ""
	}
	items, visibility := whole.Items(catalog.Tool), dispatch.VisibilityOf(v.access.Now(), &v.caller, virtual)
	if kind == string(record.PatternPrompt) {
		items = whole.Items(catalog.Prompt)
	}
	for _, item := range items {
		if item.Alias == upstream && item.Name == name && visibility.Sees(item) {
			return item.Public
		}
	}
	return ""
}

// toolName returns the name of an upstream's tool, for a record that does not have the endpoint of its call.
func (v *visit) toolName(view *fsm.View, upstream, name string) string {
	if dispatch.VisibilityOf(v.access.Now(), &v.caller, "").Reaches(upstream) {
		return upstream + record.NameSeparator + name
	}
	for virtual, err := range view.Virtuals(0, "") {
		if err != nil || !dispatch.Includes(&virtual, upstream) {
			continue
		}
		if public := v.nameAt(virtual.Name, string(record.PatternTool), upstream, name); public != "" {
			return public
		}
	}
	return "A tool that you can no longer use"
}
