package dispatch

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// A Visibility is a visibility filter that determines what a caller can see at an endpoint. The zero
// value shows everything. Visibilities are comparable, and callers with the same permissions have equal
// Visibilities.
type Visibility struct {
	rights *access.Rights // nil if access is not enforced
	via    string         // the virtual server, or ""
	only   Selection
}

var _ catalog.SplitVisibility = Visibility{}

// VisibilityOf returns the visibility filter of a caller under rules. via is the virtual server, or ""
// for none.
func VisibilityOf(rules *access.Policy, c *exchange.Caller, via string) Visibility {
	rights := rules.Of(c)
	if rights.Mode != record.AccessEnforce {
		return Visibility{}
	}
	return Visibility{rights: rights, via: via}
}

// Only returns s with the selection of a client's URL, in place of its current selection.
func (s Visibility) Only(only exchange.Selection) Visibility {
	s.only = Selection(only)
	return s
}

// Selection returns the selection of s.
func (s Visibility) Selection() Selection { return s.only }

// Cacheable implements catalog.SplitVisibility.
func (s Visibility) Cacheable() bool { return s.only == "" }

// Whole reports whether s shows everything.
func (s Visibility) Whole() bool { return s == Visibility{} }

// Split implements catalog.SplitVisibility.
func (s Visibility) Split() (catalog.Visibility, []string) {
	if s.rights == nil {
		return s, nil
	}
	common, named := s.rights.Split(s.via)
	if common == nil {
		return nil, named
	}
	return Visibility{common, s.via, s.only}, named
}

// Sees reports whether an item is visible.
func (s Visibility) Sees(i *catalog.Item) bool {
	return s.only.Sees(i) && s.visibleAs(i.ListedName(), record.PatternOf(i.Kind), i.Alias, i.Name, i.Hints)
}

func (s Visibility) visible(what record.PatternKind, server, name string, hints catalog.Hints) bool {
	return s.visibleAs("", what, server, name, hints)
}

func (s Visibility) visibleAs(listed string, what record.PatternKind, server, name string, hints catalog.Hints) bool {
	return s.rights == nil || s.rights.Sees(&access.Act{
		On: record.Pattern{What: what, Server: server, Name: name}, Via: s.via, ListedAs: listed,
		ReadOnly: hints.ReadOnly, Destructive: hints.Destructive,
	})
}

// Reads reports whether the caller is allowed to read a resource, given by its upstream URI.
func (s Visibility) Reads(server, uri string) bool {
	return s.only.Reaches(server) && s.visible(record.PatternResource, server, uri, catalog.Hints{})
}

// Reaches reports whether the caller is allowed to use any item of an upstream, including unlisted
// items.
func (s Visibility) Reaches(server string) bool {
	return s.only.Reaches(server) && (s.rights == nil || s.rights.Reaches(server, s.via))
}
