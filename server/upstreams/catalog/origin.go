package catalog

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// LastListing returns the listing of an upstream, also if the upstream is disabled.
func (e *Snapshot) LastListing(alias string) (*Slice, bool) {
	if i := slices.IndexFunc(e.All.disabled, func(s *Slice) bool { return s.Alias == alias }); i >= 0 {
		return e.All.disabled[i], true
	}
	return e.All.Slice(alias)
}

// Origin returns the upstream and the upstream's name for a name that v lacks, or "" if the name refers
// to no upstream. listed is set if a listing has the item. The upstream does not have to exist otherwise.
func (e *Snapshot) Origin(v *View, what record.PatternKind, name string) (alias, own string, listed bool) {
	k := Tool
	switch what {
	case record.PatternResource:
		if alias, own, ok := UnwrapURI(name); ok && (v.Virtual == nil || v.Virtual.names(alias, own)) {
			return alias, own, false
		}
		return "", "", false
	case record.PatternPrompt:
		k = Prompt
	}
	if v.Virtual != nil {
		return e.originAt(v.Virtual, k, name)
	}
	if i, ok := e.All.Find(k, name); ok {
		return i.Alias, i.Name, true
	}
	if alias, own, _ = strings.Cut(name, separator); own == "" {
		return "", "", false
	}
	return alias, own, false
}

// originAt implements Origin for a tool or prompt at a virtual server, whose names have no prefix.
func (e *Snapshot) originAt(v *Virtual, k Kind, name string) (alias, own string, listed bool) {
	sources := slices.AppendSeq(slices.Clone(e.All.disabled), e.All.Slices())
	for _, by := range v.items {
		for _, s := range sources {
			if !by.of.MatchServer(s.Alias) {
				continue
			}
			if i := slices.IndexFunc(s.items[k], func(i *Item) bool { return i.MatchedBy(by.of) && by.name(i) == name }); i >= 0 {
				return s.Alias, s.items[k][i].Name, true
			}
		}
		if by.of.One() && by.of.What == record.PatternOf(k) && by.name(&Item{Kind: k, Name: by.of.Name}) == name {
			alias, own = by.of.Server, by.of.Name
		}
	}
	return alias, own, false
}
