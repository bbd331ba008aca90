package catalog

import (
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// An Snapshot is a snapshot of the catalog: everything that upstreams list, and the parts that
// clients see. It is immutable and safe for concurrent use.
type Snapshot struct {
	All   *View // everything listed, including hidden items
	Shown *View // what clients of the aggregate endpoint see

	hidden   *record.HiddenTools
	hiding   *record.Hiding // compiled form of hidden
	virtuals map[string]*virtual
}

// noView is the empty view, which clients of a removed virtual server see.
var noView = NewView()

// NewSnapshot returns a new Snapshot. It reuses the unchanged parts of before, which may be nil.
func NewSnapshot(all *View, hidden *record.HiddenTools, virtuals []record.Virtual, before *Snapshot) *Snapshot {
	if before == nil {
		before = &Snapshot{All: noView, Shown: noView, hidden: new(record.HiddenTools)}
	}
	e := &Snapshot{All: all, hidden: hidden, hiding: hidden.Compile(), virtuals: make(map[string]*virtual, len(virtuals))}
	e.Shown = e.visible(before)
	for _, r := range virtuals {
		from, disabled := sourcesOf(&r, e.Shown), disabledAppsOf(&r, e.Shown)
		if old := before.virtuals[r.Name]; old != nil && old.revision == r.Revision && maps.Equal(old.from, from) && slices.Equal(old.disabledApps, disabled) {
			e.virtuals[r.Name] = old
			continue
		}
		e.virtuals[r.Name] = newVirtual(&r, from, disabled)
	}
	return e
}

// visible returns e.All without hidden and withheld tools and held items.
func (e *Snapshot) visible(before *Snapshot) *View {
	same := e.hidden.Revision == before.hidden.Revision
	if same && e.All == before.All {
		return before.Shown
	}
	list, all := make([]*Slice, 0, len(e.All.slices)), true
	for s := range e.All.Slices() {
		seen := s
		if old, ok := before.Shown.Slice(s.Alias); ok && same && before.All.slices[s.Alias] == s {
			seen = old
		} else if len(e.hidden.Rules) > 0 || s.verdict != nil || s.withholding || len(s.overrides) > 0 {
			seen = e.visiblePart(s)
		}
		list, all = append(list, seen), all && seen == s
	}
	if all && len(e.All.disabledApps) == 0 {
		return e.All
	}
	shown := NewView(list...)
	for _, s := range e.All.disabledApps {
		shown.disabledApps = append(shown.disabledApps, e.visiblePart(s))
	}
	return shown
}

func (e *Snapshot) visiblePart(s *Slice) *Slice {
	return s.only(func(i *Item) bool {
		return !s.Holds(i) && !s.withholds(i) && i.Effective.Withheld == "" && (i.Kind != Tool || e.hiding.RuleFor(i.toolName()) == nil)
	})
}

// Hidden returns the rule that hides a tool from all clients, or nil if no rule does. tool is the
// upstream's name for it.
func (e *Snapshot) Hidden(alias, tool string) *record.HidingRule {
	if len(e.hidden.Rules) == 0 {
		return nil
	}
	return e.hiding.RuleFor(record.NameLookup(e.ListedName).Tool(alias, tool))
}

// Reviewed returns the listing that the review of an upstream applies to. Unlike View.Slice, it includes the
// upstreams that run in their clients.
func (e *Snapshot) Reviewed(alias string) (*Slice, bool) {
	s := e.All.reviewed(alias)
	return s, s != nil
}

func (v *View) reviewed(alias string) *Slice {
	if s := v.slices[alias]; s != nil {
		return s
	}
	return v.inClients[alias]
}

// Held reports whether an item is withheld from clients until its definition is approved.
func (e *Snapshot) Held(i *Item) bool {
	s := e.All.reviewed(i.Alias)
	return s != nil && s.Holds(i)
}

// AwaitsReview reports whether the definition of an item is neither approved nor rejected.
func (e *Snapshot) AwaitsReview(i *Item) bool {
	s := e.All.reviewed(i.Alias)
	one, ok := s.hashedItems(itemName{i.Kind, i.Name})
	return ok && s.verdict.awaitsReview(one.hash)
}

// Hides reports whether an item is hidden from clients or held. name is the upstream's name for it.
// raw is the item as listed, or nil if a call only refers to it by name.
func (e *Snapshot) Hides(what record.PatternKind, alias, name string, raw []byte) bool {
	s := e.All.reviewed(alias)
	switch {
	case s != nil && s.inClients && what != record.PatternTool: // only their tools are recorded
		return false
	case what == record.PatternTool && (e.Hidden(alias, name) != nil || s.withholdsNamed(name, raw) || s.overrideWithholds(name) || s.guards(name, raw)):
		return true
	case s == nil || s.verdict == nil || !s.verdict.mayHold():
		return false
	case raw != nil:
		return s.holdsRaw(what, name, raw)
	default:
		return s.holdsNamed(what, name, e.Shown.slices[alias])
	}
}

// HiddenOf returns the upstream's names for its hidden tools, in list order.
func (e *Snapshot) HiddenOf(alias string) []string {
	all, ok := e.All.Slice(alias)
	if !ok || len(e.hidden.Rules) == 0 {
		return nil
	}
	var names []string
	for _, i := range all.items[Tool] {
		if e.hiding.RuleFor(i.toolName()) != nil {
			names = append(names, i.Name)
		}
	}
	return names
}

// Virtual returns the view of the named virtual server, or false if it does not exist.
func (e *Snapshot) Virtual(name string) (*View, bool) {
	if v := e.virtuals[name]; v != nil {
		return v.view(), true
	}
	return noView, false
}

// RedefinedVirtuals returns the names of the virtual servers that were created, changed or removed
// since old. It does not build their views.
func (e *Snapshot) RedefinedVirtuals(old *Snapshot) (names []string) {
	for name, v := range e.virtuals { // order: a set
		if was := old.virtuals[name]; was == nil || was.revision != v.revision {
			names = append(names, name)
		}
	}
	for name := range old.virtuals { // order: a set
		if e.virtuals[name] == nil {
			names = append(names, name)
		}
	}
	return names
}

// Relisted returns the aliases of the upstreams whose listings were replaced since old, even if their
// lists are the same.
func (e *Snapshot) Relisted(old *Snapshot) (aliases []string) {
	for alias := range (&Difference{old: old.All, now: e.All}).aliases() {
		if old.All.slices[alias] != e.All.slices[alias] {
			aliases = append(aliases, alias)
		}
	}
	return aliases
}

// Draws reports whether the virtual server selects from an upstream.
func (e *Snapshot) Draws(virtual, alias string) bool {
	v := e.virtuals[virtual]
	return v != nil && v.from[alias] != nil
}

// VirtualsFrom returns the sorted names of the virtual servers that select from an upstream, or of all
// virtual servers if alias is empty.
func (e *Snapshot) VirtualsFrom(alias string) []string {
	return filtered(slices.Sorted(maps.Keys(e.virtuals)), func(name string) bool { return alias == "" || e.Draws(name, alias) })
}
