package catalog

import (
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestPatternsSelectToolsThatAreListedLater(t *testing.T) {
	empty := NewSnapshot(NewView(), new(record.HiddenTools), nil, nil)
	all := NewView(
		slice("crm", 1, tool("search"), tool("admin_reset"), tool("admin.delete"), tool("admin/purge"), tool("a_b"), tool("a.b"), tool("get_"+strings.Repeat("x", 60))),
		slice("crm-eu", 1, tool("page delete"), tool("admin.list")),
	)
	listed := publics(all.Items(Tool))
	for _, text := range append([]string{"crm__admin_*", "*__*_delete", "crm-*__*", "*__a*_*e*", "crm__a_b_*", "crm__get_*x_*", "crm__admin_delete_*"}, listed...) {
		p, err := empty.Pattern(text)
		if err != nil {
			t.Fatal(err)
		}
		var want, chosen []string
		for _, i := range all.Items(Tool) {
			if ok, _ := path.Match(text, i.Public); ok {
				want = append(want, i.Name)
			}
		}
		for _, i := range virtualOf(t, all, record.VirtualItem{Of: p.String()}).Items(Tool) {
			chosen = append(chosen, i.Name)
		}
		slices.Sort(want)
		if slices.Sort(chosen); !slices.Equal(chosen, want) {
			t.Errorf("%s: the virtual server has %q, want %q", text, chosen, want)
		}
		if text == "crm__a_b" {
			want = []string{"a.b", "a_b"} // a.b has that name too until a_b appears
		}
		e := NewSnapshot(all, hiding(t, p.Restricting().String()), nil, nil)
		for _, i := range all.Items(Tool) {
			_, shown := e.Shown.Find(Tool, i.Public)
			if hidden := slices.Contains(want, i.Name); shown == hidden || e.Hides(record.PatternTool, i.Alias, i.Name, nil) != hidden {
				t.Errorf("%s: %s is listed: %t, want hidden: %t", text, i.Public, shown, hidden)
			}
		}
	}
}

func TestOlderClustersGetTheUpstreamsNames(t *testing.T) {
	e := NewSnapshot(NewView(slice("crm", 1, tool("get.user"), tool("search"))), new(record.HiddenTools), nil, nil)
	for text, want := range map[string]string{
		"crm__get_user": "tool/crm/get.user", "crm__get_*": "tool/crm/get.*", "*__delete_*": "tool/*/delete_*", "crm__not_yet": "tool/crm/not_yet",
	} {
		if p, err := e.Pattern(text); err != nil || e.ByOwnNames(p).String() != want {
			t.Errorf("%s: %v, %v, want %s", text, e.ByOwnNames(p), err, want)
		}
	}
}
