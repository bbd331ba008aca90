package router

import (
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// supportsApps holds the capabilities of a client that declares only MCP Apps.
var supportsApps = mcp.WithField(nil, []byte("{}"), "extensions", mcp.ExtensionUI)

// declaresApps reports whether the sender of m supports MCP Apps.
func declaresApps(m *exchange.Message) bool {
	var capabilities []byte
	if m.SessionCapabilities != nil {
		capabilities = *m.SessionCapabilities
	} else {
		capabilities = mcp.Meta(m.Params(), mcp.MetaClientCapabilities)
	}
	return object(mcp.Field(capabilities, "extensions", mcp.ExtensionUI)) != nil
}

// listed returns the view that serves the list request m. Clients that support MCP Apps also get the
// names that views call. Other clients do not get app-only tools, which they would show to the model.
func (e aggregate) listed(m *exchange.Message) *catalog.View {
	switch {
	case !e.unfiltered.HasApps() || m.Method() != mcp.ToolsList:
		return e.view()
	case !declaresApps(m):
		return e.forModel()
	case !e.r.appNames:
		return e.view()
	}
	return e.derived(viewKey{forApps: true}, func(v *catalog.View) *catalog.View { return v.WithAppEntries(e.unfiltered) })
}

// forModel returns the caller's view without app-only tools.
func (e aggregate) forModel() *catalog.View {
	return e.derived(viewKey{forModel: true}, (*catalog.View).ForModel)
}

// derived returns the variant of the caller's view that the flags in key select, and caches it.
func (e aggregate) derived(key viewKey, derive func(*catalog.View) *catalog.View) *catalog.View {
	if !e.by.Cacheable() {
		return derive(e.view())
	}
	key.unfiltered, key.by = e.unfiltered, e.by
	if v, ok := e.r.views.Get(key); ok {
		return v
	}
	visible := e.view()
	return e.r.storeView(key, visible, derive(visible))
}

// listedForApps is like listedByFind, for a client that supports MCP Apps. A host shows a view only
// for a listed tool, so it adds the names that the views of pinned tools call.
func (e find) listedForApps(whole, v *catalog.View) [][]byte {
	list := listedByFind(v)
	if v.Virtual == nil || !v.HasApps() || !e.r.appNames {
		return list
	}
	shown := make(map[string]bool) // by alias
	for _, i := range v.Items(catalog.Tool) {
		shown[i.Alias] = shown[i.Alias] || i.HasView() && v.Virtual.Pinned(i.Public)
	}
	for _, i := range v.AppEntries(whole) {
		if shown[i.Alias] && !isBuiltIn(i.Public) && !v.Virtual.Pinned(i.Public) {
			list = append(list, i.Aggregate)
		}
	}
	return list
}
