package catalog

import (
	"fmt"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// An everywhere shows one tool of every upstream, and counts its decisions.
type everywhere struct {
	tool      string
	decisions *int
}

func (e everywhere) Reaches(string) bool { return true }

func (e everywhere) Sees(i *Item) bool {
	*e.decisions++
	return i.Name == e.tool
}

// An everywhereAndOwn also shows all of one upstream.
type everywhereAndOwn struct {
	everywhere
	own string
}

func (e everywhereAndOwn) Sees(i *Item) bool { return e.everywhere.Sees(i) || i.Alias == e.own }
func (everywhereAndOwn) Cacheable() bool     { return true }

func (e everywhereAndOwn) Split() (Visibility, []string) { return e.everywhere, []string{e.own} }

func numberedTools(alias string, n int) *Slice {
	var items []record.ListItem
	for i := range n {
		items = append(items, record.ListItem{Kind: Tool, Name: fmt.Sprint("t", i), Raw: fmt.Appendf(nil, `{"name":"t%d"}`, i)})
	}
	return NewSlice(&record.Slice{ID: record.SliceID{Alias: alias}}, items)
}

func TestAnUpstreamIsFilteredOnceForAllWhoShareItsRules(t *testing.T) {
	const upstreams, tools, users = 100, 10, 50
	var all []*Slice
	for i := range upstreams {
		all = append(all, numberedTools(fmt.Sprint("u", i), tools))
	}
	decisions := 0
	forAll := func(what string, want int, do func(user int, s Visibility)) {
		t.Helper()
		decisions = 0
		for user := range users {
			do(user, everywhereAndOwn{everywhere{"t10", &decisions}, all[user].Alias})
		}
		if decisions != want {
			t.Errorf("%s takes %d decisions, want %d", what, decisions, want)
		}
	}
	old := NewView(all...)
	forAll("the first list", (upstreams+users)*tools, func(_ int, s Visibility) { old.Only(s) })

	all[upstreams-1] = numberedTools(all[upstreams-1].Alias, tools+1)
	now := NewView(all...)
	d := NewDifference(old, now)
	forAll("the comparison", tools+1, func(user int, s Visibility) {
		if got := d.Changed(s, s); !slices.Equal(got, []Kind{Tool}) {
			t.Errorf("user %d has the changes %v", user, got)
		}
	})
	forAll("the next list", users*tools, func(user int, s Visibility) {
		if got := len(now.Only(s).Items(Tool)); got != tools+1 {
			t.Errorf("user %d has %d tools, want %d", user, got, tools+1)
		}
	})
}

func TestTheCacheOfAnUpstreamIsLimited(t *testing.T) {
	s := numberedTools("u", 2)
	for i := range 3 * maxFiltered {
		s.Only(everywhereAndOwn{everywhere{fmt.Sprint("t", i), new(int)}, "other"})
	}
	if n := len(s.filtered.byVisibility); n != maxFiltered {
		t.Errorf("%d results are cached, want %d", n, maxFiltered)
	}
}
