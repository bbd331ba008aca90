package catalog

import (
	"bytes"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// The view of an MCP App calls tools by their upstream names, and the host does not identify the
// calling view. Such a name resolves to a tool only if exactly one upstream with a view has it.

// An appRole is what a tool declares about MCP Apps. It is zero for an ordinary tool.
type appRole struct {
	hasView         bool
	hiddenFromModel bool
	hiddenFromViews bool
}

// appRoleOf reads the view and _meta.ui.visibility of a tool, and the earlier spellings of both.
func appRoleOf(tool []byte) (r appRole) {
	if !bytes.Contains(tool, []byte("_meta")) {
		return r
	}
	meta := mcp.Field(tool, "_meta")
	r.hasView = slices.ContainsFunc(viewURIs, func(path []string) bool {
		_, ok := mcp.Text(mcp.Field(meta, path[1:]...))
		return ok
	})
	legacy, _ := mcp.Text(mcp.Field(meta, "openai/visibility"))
	r.hiddenFromModel = legacy == "private"
	for _, visibility := range [][]byte{mcp.Field(meta, "ui", "visibility"), mcp.Field(meta, "ui/visibility")} {
		r.hiddenFromModel = r.hiddenFromModel || excludes(visibility, "model")
		r.hiddenFromViews = r.hiddenFromViews || excludes(visibility, "app")
	}
	return r
}

// excludes reports whether a visibility is stated and does not include the audience.
func excludes(visibility []byte, audience string) bool {
	if visibility == nil || string(visibility) == "null" {
		return false
	}
	if only, ok := mcp.Text(visibility); ok {
		return only != audience
	}
	for element := range strictjson.Elements(visibility) {
		if one, _ := mcp.Text(element); one == audience {
			return false
		}
	}
	return true
}

// HasView reports whether a tool refers to a UI resource.
func (i *Item) HasView() bool { return i.app.hasView }

// appNames returns the names of the tools that a view can call, or nil if no tool has a view. It
// excludes names that look prefixed, which could take the place of another upstream's missing tool.
func appNames(tools []*Item) map[string]bool {
	if !slices.ContainsFunc(tools, (*Item).HasView) {
		return nil
	}
	names := make(map[string]bool, len(tools))
	for _, i := range tools {
		names[i.Name] = !i.app.hiddenFromViews && !strings.Contains(i.Name, separator)
	}
	return names
}

// findApps sets v.apps and v.appOnly.
func (v *View) findApps() {
	for s := range v.Slices() {
		if slices.ContainsFunc(s.items[Tool], (*Item).HasView) {
			v.apps = append(v.apps, s)
		}
	}
	v.appOnly = slices.ContainsFunc(v.lists[Tool], (*Item).AppOnly)
}

// HasApps reports whether a tool in v has a view or is only for views.
func (v *View) HasApps() bool { return len(v.apps) > 0 || v.appOnly }

// AppTools returns the tools in v that a view could mean by an upstream name, and the number of
// upstreams that have a view in v and such a tool. That number includes tools that are filtered out
// of v and disabled upstreams, so that denying, hiding or disabling a tool does not send its calls to
// another upstream.
func (v *View) AppTools(name string) (tools []*Item, upstreams int) {
	for _, s := range v.apps {
		if !s.appNames[name] {
			continue
		}
		upstreams++
		if tool := s.Tool(name); tool != nil {
			tools = append(tools, tool)
		}
	}
	for _, s := range v.disabledApps {
		if s.appNames[name] {
			upstreams++
		}
	}
	return tools, upstreams
}

func filtered[T any](list []T, include func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(s T) bool { return !include(s) })
}

// AppEntries returns an entry for each tool that views can call by its upstream name. The entry has
// that name and is hidden from the model. whole is v before a caller's filter was applied; its
// public names take precedence.
func (v *View) AppEntries(whole *View) (entries []*Item) {
	for _, s := range v.apps {
		for _, i := range s.items[Tool] {
			resolves := i.Public == i.Name // at a virtual server
			if _, taken := whole.Find(Tool, i.Name); !taken {
				tools, upstreams := v.AppTools(i.Name)
				resolves = upstreams == 1 && slices.Contains(tools, i)
			}
			if resolves && s.appNames[i.Name] {
				entries = append(entries, i.appEntry())
			}
		}
	}
	return entries
}

func (i *Item) appEntry() *Item {
	out := *i
	out.Public, out.app.hiddenFromModel, out.encodedByEra = i.Name, true, new([2]atomic.Pointer[[]byte])
	entry := mcp.WithField(i.Aggregate, mcp.Quote(i.Name), "name")
	entry = mcp.WithField(entry, []byte(`["app"]`), "_meta", "ui", "visibility")
	entry = mcp.WithoutField(entry, "_meta", "ui", "entrypoints") // a host would show the app twice
	entry = mcp.WithoutField(entry, "_meta", "ui/visibility")
	out.Aggregate = mcp.WithoutField(entry, "_meta", "openai/visibility")
	return &out
}

// WithAppEntries returns v with those AppEntries that it does not already list by that name.
func (v *View) WithAppEntries(whole *View) *View {
	added := make(map[string][]*Item)
	for _, entry := range v.AppEntries(whole) {
		if _, listed := v.Find(Tool, entry.Public); !listed {
			added[entry.Alias] = append(added[entry.Alias], entry)
		}
	}
	if len(added) == 0 {
		return v
	}
	var list []*Slice
	for s := range v.Slices() {
		if entries := added[s.Alias]; entries != nil {
			items := *s.items
			for k := range items {
				items[k] = slices.Clone(items[k]) // with sorts them
			}
			items[Tool] = append(items[Tool], entries...)
			s = s.with(&items)
		}
		list = append(list, s)
	}
	out := NewView(list...)
	out.Virtual = v.Virtual
	return out
}
