package catalog

import (
	"bytes"
	"iter"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog/wordsearch"
	"github.com/mcpraft/mcpraft/server/upstreams/toolrules"
)

const kinds = 6 // length of arrays indexed by Kind; index 0 is unused

// A Slice is one upstream's listing, with what the listing revealed about the upstream. It is
// immutable.
type Slice struct {
	Alias      string
	Registered time.Time // when the upstream was registered
	Generation uint64    // changes when the items are replaced
	Revision   uint64    // of the slice's record

	Listed time.Time // when this content was first listed; zero if never
	Err    string    // why the latest listing failed; "" if it succeeded
	Failed time.Time // when the failures began

	Failure record.ListFailure // classifies Err

	Modern       bool          // the upstream's era
	Protocol     string        // the upstream's protocol version
	Capabilities []byte        // JSON object; nil if nothing is known
	ServerInfo   []byte        // JSON object; nil if nothing is known
	Instructions string        // for models
	TTL          time.Duration // list TTL given by the upstream; 0 if none

	Quarantined []record.Quarantined // the first few quarantined items
	Hidden      int                  // total number of quarantined items
	Truncated   bool                 // the upstream's lists exceed the limits
	Removed     []string             // see record.Slice

	announced [kinds]uint64
	items     *[kinds][]*Item
	pin       string                       // the upstream's pin mode
	reviewed  uint64                       // revision of the upstream's review
	guard     *toolrules.Guard             // nil if no tool could escape a restriction; otherwise verdict is set
	verdict   *verdict                     // derived from pin and review; nil if nothing is held or awaits review
	mirrored  map[string][]mcp.HeaderParam // arguments to mirror in headers, by the upstream's tool name
	appNames  map[string]bool              // upstream names of the tools that a view can call, including filtered tools
	skills    bool                         // see ServesSkills
	disabled  bool                         // only in View.disabled, View.disabledApps and View.inClients
	inClients bool                         // only in View.inClients

	withholding bool                  // incompatible tools are hidden
	overrides   []record.ToolOverride // already applied to items

	filtered *filteredSlices
}

// NewSlice returns the Slice for a record and its items, which may be in any order.
func NewSlice(r *record.Slice, items []record.ListItem) *Slice {
	return newSlice(r, newItems(r, items, nil))
}

func newSlice(r *record.Slice, items *[kinds][]*Item) *Slice {
	s := &Slice{
		Alias: r.ID.Alias, Generation: r.Generation, Revision: r.Revision,
		Listed: timeOf(r.Listed), Err: r.Error, Failed: timeOf(r.Failed), Failure: r.Failure,
		Modern: r.Modern, Protocol: r.Protocol, Capabilities: r.Capabilities, ServerInfo: r.ServerInfo,
		Instructions: r.Instructions, TTL: time.Duration(r.TTL) * time.Millisecond,
		Quarantined: r.Quarantined, Hidden: int(r.Hidden), Truncated: r.Truncated, Removed: r.Removed,
		items: items, appNames: appNames(items[Tool]), skills: servesSkills(r.Capabilities), filtered: new(filteredSlices),
	}
	for _, k := range AllKinds() {
		s.announced[k] = r.AnnouncedAt(k)
	}
	for _, tool := range items[Tool] {
		if params := mirroredBy(tool.Effective.JSON); len(params) > 0 {
			if s.mirrored == nil {
				s.mirrored = make(map[string][]mcp.HeaderParam)
			}
			s.mirrored[tool.Name] = params
		}
	}
	return s
}

// mirroredBy returns the arguments that a tool requires to be mirrored in headers. It returns nil
// if the declarations are invalid, because the tool is then hidden from the clients that would have
// to mirror them.
func mirroredBy(tool []byte) []mcp.HeaderParam {
	if !bytes.Contains(tool, []byte(`"x-mcp-header"`)) {
		return nil
	}
	params, err := mcp.HeaderParams(mcp.Field(tool, "inputSchema"))
	if err != nil {
		return nil
	}
	return params
}

// Mirrored returns the arguments of a tool that 2026-07-28 clients mirror in headers. tool is the
// upstream's name for it.
func (v *View) Mirrored(alias, tool string) []mcp.HeaderParam {
	if s := v.slices[alias]; s != nil {
		return s.mirrored[tool]
	}
	return nil
}

func timeOf(t record.LogTime) time.Time {
	if t == 0 {
		return time.Time{}
	}
	return t.Time()
}

// metaDual is an experimental capability that marks an upstream as supporting both eras. It is
// stored there because the replicated record has no dedicated field, and clients never see these
// capabilities.
const metaDual = "io.github.mcpraft/dual"

// SpeaksModern reports whether the upstream supports the modern era.
func (s *Slice) SpeaksModern() bool {
	return s.Modern || mcp.Field(s.Capabilities, "experimental", metaDual) != nil
}

// with returns a copy of s with the given items, which it sorts.
func (s *Slice) with(items *[kinds][]*Item) *Slice {
	for _, k := range AllKinds() {
		slices.SortFunc(items[k], compareItems)
	}
	return s.withSorted(items)
}

func (s *Slice) withSorted(items *[kinds][]*Item) *Slice {
	out := *s
	out.items, out.filtered = items, new(filteredSlices)
	return &out
}

// Empty reports whether nothing is listed.
func (s *Slice) Empty() bool {
	return !slices.ContainsFunc(AllKinds(), func(k Kind) bool { return len(s.items[k]) > 0 })
}

// Items returns the items of kind k in list order. The caller must not modify them.
func (s *Slice) Items(k Kind) []*Item { return s.items[k] }

// Has reports whether s lists an item under a public name. s can be nil.
func (s *Slice) Has(k Kind, public string) bool {
	if s == nil {
		return false
	}
	_, ok := position(s.items[k], public)
	return ok
}

// Tool returns the tool with the given upstream name, or nil.
func (s *Slice) Tool(name string) *Item {
	tools := s.items[Tool]
	if i, ok := position(tools, publicName(s.Alias+separator, name)); ok && tools[i].Name == name {
		return tools[i]
	}
	for _, i := range tools { // the public name may have a collision suffix
		if i.Name == name {
			return i
		}
	}
	return nil
}

// A View is what the clients of an endpoint see of the registered, enabled upstreams. It supplies
// lists, pages, lookups, changes and instructions, and every call is resolved against it. It is
// immutable and safe for concurrent use.
type View struct {
	Virtual *Virtual // nil unless this is a virtual server's view

	slices map[string]*Slice
	order  []string       // aliases, ascending
	lists  [kinds][]*Item // sorted by public name
	paged  [kinds][]*Item // sorted by round, then by public name
	copies int            // slices that were created for this view

	apps         []*Slice // the slices with a tool that has a view, in order of alias
	appOnly      bool     // a tool is only for views
	disabledApps []*Slice // like apps, for disabled upstreams, whose views can still be open
	disabled     []*Slice // the last listings of all disabled upstreams; only in Snapshot.All

	restrictions toolrules.Restrictions // from which the slices have their guards; only in Snapshot.All
	inClients    map[string]*Slice      // the recorded tools of the upstreams that run in their clients; only in Snapshot.All

	words func() *wordsearch.List // search list of the tools, in list order; built on first use

	instructions func() (string, []string)
	footprint    func() *Footprint
}

// NewView returns a view of the given slices, one per upstream.
func NewView(list ...*Slice) *View {
	v := &View{slices: make(map[string]*Slice, len(list)), order: make([]string, len(list)), copies: len(list)}
	for i, s := range list {
		v.slices[s.Alias], v.order[i] = s, s.Alias
	}
	slices.Sort(v.order)
	v.order = slices.Compact(v.order)
	for _, k := range AllKinds() {
		v.lists[k] = v.join(k)
		v.paged[k] = inRounds(v.lists[k])
	}
	v.findApps()
	v.words = sync.OnceValue(func() *wordsearch.List { return searchable(v.lists[Tool]) })
	v.instructions, v.footprint = sync.OnceValues(v.mergeInstructions), sync.OnceValue(v.measure)
	return v
}

// Approximate sizes of the parts of a View in bytes, including its search list.
const (
	viewBytes  = 1024
	entryBytes = 192 // for each upstream
	sliceBytes = 640
	itemBytes  = 48
)

// Bytes estimates the memory that v holds in addition to the items, which views share.
func (v *View) Bytes() int {
	size := viewBytes + entryBytes*len(v.order) + sliceBytes*v.copies
	for _, k := range AllKinds() {
		size += itemBytes * len(v.lists[k])
	}
	instructions := 0
	for s := range v.Slices() {
		instructions += len(s.Instructions)
	}
	return size + min(instructions, maxInstructions)
}

// Empty reports whether nothing is listed.
func (v *View) Empty() bool {
	return !slices.ContainsFunc(AllKinds(), func(k Kind) bool { return len(v.lists[k]) > 0 })
}

// join merges the lists of kind k from all upstreams. An upstream's names are mostly contiguous, so
// concatenating the lists in order of their first names gives a nearly sorted result.
func (v *View) join(k Kind) []*Item {
	var parts [][]*Item
	for s := range v.Slices() {
		if len(s.items[k]) > 0 {
			parts = append(parts, s.items[k])
		}
	}
	slices.SortFunc(parts, func(a, b []*Item) int { return compareItems(a[0], b[0]) })
	all := slices.Concat(parts...)
	slices.SortFunc(all, compareItems)
	return all
}

// Items returns all items of kind k in list order, which is by public name. The caller must not
// modify them.
func (v *View) Items(k Kind) []*Item { return v.lists[k] }

// Find returns the item with the given public name.
func (v *View) Find(k Kind, public string) (*Item, bool) {
	i, ok := position(v.lists[k], public)
	if !ok {
		return nil, false
	}
	return v.lists[k][i], true
}

func position(list []*Item, public string) (int, bool) {
	return slices.BinarySearchFunc(list, public, func(i *Item, public string) int {
		return strings.Compare(i.Public, public)
	})
}

// Reaches reports whether clients are allowed to refer to an unlisted resource of an upstream.
// Results can contain links to such resources.
func (v *View) Reaches(alias, uri string) bool {
	s := v.slices[alias]
	if v.Virtual == nil {
		return s != nil
	}
	return v.Virtual.names(alias, uri) || s != nil && s.producesResource(uri)
}

// Slice returns the listing of the upstream alias. It returns false if the upstream is not
// registered, is disabled, or has had no listing attempt.
func (v *View) Slice(alias string) (*Slice, bool) {
	s, ok := v.slices[alias]
	return s, ok
}

// Slices yields the slices of all upstreams in order of alias.
func (v *View) Slices() iter.Seq[*Slice] {
	return func(yield func(*Slice) bool) {
		for _, alias := range v.order {
			if !yield(v.slices[alias]) {
				return
			}
		}
	}
}
