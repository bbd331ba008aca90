package catalog

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func described(name, description, schema string) record.ListItem {
	return record.ListItem{Kind: Tool, Name: name, Raw: fmt.Appendf(nil, `{"name":%q,"description":%q,"inputSchema":%s}`, name, description, schema)}
}

const nothing = `{"type":"object"}`

func searched(v *View, query string) string {
	return strings.Join(publics(v.Search(query, 3).Tools), " ")
}

func TestToolsAreFoundByAllThatIsSaidOfThem(t *testing.T) {
	v := NewView(
		slice("crm", 1,
			described("lookup", "Finds customers", `{"type":"object","properties":{"phone":{"type":"string","description":"with the prefix of the country"}}}`),
			described("merge", "Makes two records one", `{"type":"object","properties":{"pairs":{"type":"array","items":{"type":"object","properties":{"survivor":{}}}}}}`)),
		slice("tracker", 1, described("createIssue", "Writes down what is broken", nothing), tool("close")))
	for query, want := range map[string]string{
		"customer":         "crm__lookup",
		"phone":            "crm__lookup",
		"country":          "crm__lookup",
		"survivors":        "crm__merge",
		"issue":            "tracker__createIssue",
		"broken":           "tracker__createIssue",
		"close":            "tracker__close",
		"tracker":          "tracker__close tracker__createIssue",
		"crm: merging two": "crm__merge crm__lookup",
		"moon":             "",
	} {
		if got := searched(v, query); got != want {
			t.Errorf("%q finds %q, want %q", query, got, want)
		}
	}
}

func TestSearchSeesWhatClientsSee(t *testing.T) {
	all := NewView(
		slice("crm", 1, described("search_customer", "Finds customers", nothing), described("delete_customer", "Deletes customers", nothing)),
		slice("files", 1, described("search", "Finds files", nothing)))
	desk := record.Virtual{Name: "desk", Items: []record.VirtualItem{
		{Of: "tool/crm/*"},
		{Of: "tool/files/search", As: "browse_papers", Description: "Looks through the archive"},
	}}
	e := NewSnapshot(all, hiding(t, "tool/crm/delete_*"), []record.Virtual{desk}, nil)
	v, _ := e.Virtual("desk")
	for _, c := range []struct {
		view        *View
		query, want string
	}{
		{e.All, "customer", "crm__search_customer crm__delete_customer"},
		{e.Shown, "customer", "crm__search_customer"},
		{e.Shown, "archive", ""},
		{v, "customer", "search_customer"},
		{v, "papers", "browse_papers"},
		{v, "archive", "browse_papers"},
	} {
		got := strings.Fields(searched(c.view, c.query))
		if want := strings.Fields(c.want); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
			t.Errorf("%q finds %q, want %q", c.query, got, want)
		}
	}
}

// What has not changed is not indexed again.
func TestAChangedServerCostsItsOwnToolsOnly(t *testing.T) {
	kept, old := slice("a", 1, tool("x")), slice("b", 1, tool("y"))
	before := kept.Items(Tool)[0].words
	NewView(kept, old)
	v := NewView(kept, slice("b", 2, tool("z")))
	if kept.Items(Tool)[0].words != before || before.index == nil {
		t.Error("the words of a slice were made again")
	}
	if got := searched(v, "x y z"); got != "a__x b__z" {
		t.Errorf("found %q", got)
	}
}
