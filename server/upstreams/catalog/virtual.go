package catalog

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/yosida95/uritemplate/v3"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A virtual holds a virtual server's view and the inputs that it is built from.
type virtual struct {
	view     func() *View // built on first use
	revision uint64
	from     map[string]*Slice

	disabledApps []*Slice
}

// A Virtual holds the properties of a virtual server's view other than its lists.
type Virtual struct {
	Name         string
	Title        string
	Instructions string // for models; "" means the upstreams' instructions
	Left         []Left

	pinned map[string]bool // tools, by public name
	items  []selectedItem
}

// A Left describes an entry of a virtual server that exposes nothing, or less than it selects.
type Left struct {
	Item int    // index of the entry in the record
	Name string // upstream name of the omitted item; "" if the entry exposes nothing
	Why  string
}

// Pinned reports whether a tool stays listed when other tools are available only through search.
func (v *Virtual) Pinned(public string) bool { return v.pinned[public] }

// A selectedItem is one entry of a virtual server's record.
type selectedItem struct {
	*record.VirtualItem
	of      record.Pattern
	index   int
	matched bool // it matched at least one item
}

// sourcesOf returns the slices that a virtual server draws from.
func sourcesOf(r *record.Virtual, shown *View) map[string]*Slice {
	from := make(map[string]*Slice)
	for i := range r.Items {
		of, err := record.ParsePattern(r.Items[i].Of)
		if err != nil {
			continue
		}
		if of.Server == record.AnyServer {
			return shown.slices
		}
		if s, ok := shown.Slice(of.Server); ok {
			from[of.Server] = s
		}
		if of.OneServer() {
			continue
		}
		for s := range shown.Slices() {
			if of.MatchServer(s.Alias) {
				from[s.Alias] = s
			}
		}
	}
	return from
}

// disabledAppsOf returns the disabled upstreams from which a virtual server selects a tool with a view.
func disabledAppsOf(r *record.Virtual, shown *View) []*Slice {
	return filtered(shown.disabledApps, func(s *Slice) bool {
		return slices.ContainsFunc(r.Items, func(item record.VirtualItem) bool {
			of, err := record.ParsePattern(item.Of)
			return err == nil && slices.ContainsFunc(s.items[Tool], func(i *Item) bool { return i.HasView() && i.MatchedBy(of) })
		})
	})
}

func newVirtual(r *record.Virtual, from map[string]*Slice, disabledApps []*Slice) *virtual {
	view := sync.OnceValue(func() *View { return choose(r, from, disabledApps) })
	return &virtual{view: view, revision: r.Revision, from: from, disabledApps: disabledApps}
}

// choose builds a virtual server's view by selecting and renaming upstream items. Names are
// assigned first come, first served: exact entries before patterns, then in record order, then in
// the order in which the upstreams were registered. A name that a client knows therefore never
// moves to another tool because a new upstream has a tool with the same name. The names of
// disabledApps stay reserved, because their views can still be open.
func choose(r *record.Virtual, from map[string]*Slice, disabledApps []*Slice) *View {
	about := &Virtual{Name: r.Name, Title: r.Title, Instructions: r.Instructions, pinned: make(map[string]bool)}
	for i := range r.Items {
		if of, err := record.ParsePattern(r.Items[i].Of); err == nil {
			about.items = append(about.items, selectedItem{VirtualItem: &r.Items[i], of: of, index: i})
		}
	}
	sources := slices.AppendSeq(slices.Clone(disabledApps), maps.Values(from))
	slices.SortFunc(sources, func(a, b *Slice) int {
		return cmp.Or(a.Registered.Compare(b.Registered), strings.Compare(a.Alias, b.Alias))
	})
	c := selection{virtual: about, taken: make(map[string]*Item), chosen: make(map[*Item]bool), lists: make(map[string]*[kinds][]*Item)}
	for _, exact := range []bool{true, false} {
		for i := range about.items {
			if item := &about.items[i]; item.of.One() == exact {
				c.take(item, sources)
			}
		}
	}
	var parts []*Slice
	for _, s := range sources {
		if items := c.lists[s.Alias]; items != nil && !s.disabled {
			parts = append(parts, s.with(items))
		}
	}
	slices.SortStableFunc(about.Left, func(a, b Left) int { return cmp.Compare(a.Item, b.Item) })
	view := NewView(parts...)
	view.Virtual, view.disabledApps = about, disabledApps
	return view
}

// A selection accumulates the items of a virtual server while they are chosen.
type selection struct {
	virtual *Virtual
	taken   map[string]*Item // by kind and public name
	chosen  map[*Item]bool   // keyed by the original item
	lists   map[string]*[kinds][]*Item
}

func (c *selection) take(by *selectedItem, sources []*Slice) {
	for _, s := range sources {
		if !by.of.MatchServer(s.Alias) {
			continue
		}
		for _, k := range AllKinds() {
			for _, i := range s.items[k] {
				if !i.MatchedBy(by.of) {
					continue
				}
				by.matched = by.matched || !s.disabled
				if !c.chosen[i] || by.of.One() {
					c.add(by, i)
				}
			}
		}
	}
	if !by.matched {
		c.virtual.Left = append(c.virtual.Left, Left{Item: by.index, Why: c.missing(by, sources)})
	}
}

// missing explains why an entry matches nothing.
func (c *selection) missing(by *selectedItem, sources []*Slice) string {
	if by.of.OneServer() && !slices.ContainsFunc(sources, func(s *Slice) bool { return s.Alias == by.of.Server && !s.disabled }) {
		return "upstream " + by.of.Server + " does not exist, is disabled, or has never been listed"
	}
	return "no item that is visible to clients matches it"
}

func (c *selection) add(by *selectedItem, i *Item) {
	preferred := by.name(i)
	for _, public := range []string{preferred, i.Public} {
		key := i.Kind.String() + "/" + public
		if c.taken[key] != nil {
			continue
		}
		here := by.publicItem(i, public)
		c.taken[key], c.chosen[i] = here, true
		if by.Pinned {
			c.virtual.pinned[public] = true
		}
		if c.lists[i.Alias] == nil {
			c.lists[i.Alias] = new([kinds][]*Item)
		}
		list := &c.lists[i.Alias][i.Kind]
		*list = append(*list, here)
		return
	}
	c.virtual.Left = append(c.virtual.Left, Left{Item: by.index, Name: i.Name, Why: "another " + string(record.PatternOf(i.Kind)) + " is already named " + preferred})
}

// name returns an item's preferred name in the virtual server.
func (c *selectedItem) name(i *Item) string {
	switch {
	case hasURI(i.Kind):
		return i.Public // two upstreams may have the same URI
	case c.As != "":
		return c.As
	default:
		return publicName("", i.Name)
	}
}

// publicItem returns an item as the virtual server's clients see it.
func (c *selectedItem) publicItem(i *Item, public string) *Item {
	if i.Kind == Skill || public == i.Public && c.Title == "" && c.Description == "" {
		return i
	}
	out := *i
	out.Public, out.encodedByEra = public, new([2]atomic.Pointer[[]byte])
	if c.As != "" || c.Title != "" || c.Description != "" {
		out.words = document{} // needs a new index entry; see searchable
	}
	if !hasURI(i.Kind) {
		out.Aggregate = mcp.WithField(out.Aggregate, mcp.Quote(public), NameField(i.Kind))
	}
	if c.Title != "" {
		out.Aggregate = mcp.WithField(out.Aggregate, mcp.Quote(c.Title), "title")
	}
	if c.Description != "" {
		out.Aggregate = mcp.WithField(out.Aggregate, mcp.Quote(c.Description), "description")
		out.read = readBytes(out.Aggregate)
	}
	return &out
}

// names reports whether an entry of the virtual server matches a resource.
func (v *Virtual) names(alias, uri string) bool {
	return slices.ContainsFunc(v.items, func(c selectedItem) bool { return c.of.Match(record.PatternResource, alias, uri) })
}

// producesResource reports whether a resource derives from an item in s: it matches a template,
// is a file of a skill, or is a tool's UI resource.
func (s *Slice) producesResource(uri string) bool {
	return !record.Climbs(uri) && (s.skillDirectory(uri) > 0 || slices.ContainsFunc(s.items[Template], func(i *Item) bool {
		t, err := uritemplate.New(i.Name)
		return err == nil && t.Match(uri) != nil
	})) || strings.HasPrefix(uri, viewScheme) && slices.ContainsFunc(s.items[Tool], func(i *Item) bool { return i.hasView(uri) })
}

// Selects reports whether an entry of v matches an item, given by its upstream's name. The item does not
// have to be listed.
func (v *Virtual) Selects(what record.PatternKind, alias, name string) bool {
	return slices.ContainsFunc(v.items, func(c selectedItem) bool {
		if what == record.PatternTool && c.of.Listed {
			return c.of.MatchTool(record.NameLookup(nil).Tool(alias, name))
		}
		return c.of.Match(what, alias, name)
	})
}
