package catalog

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

func tool(name string) record.ListItem {
	return record.ListItem{Kind: Tool, Name: name, Raw: fmt.Appendf(nil, `{"name":%q,"inputSchema":{"type":"object"}}`, name)}
}

func slice(alias string, generation uint64, items ...record.ListItem) *Slice {
	return NewSlice(&record.Slice{ID: record.SliceID{Alias: alias}, Generation: generation}, items)
}

func publics(list []*Item) []string {
	var names []string
	for _, i := range list {
		names = append(names, i.Public)
	}
	return names
}

func TestListsAreInTheOrderOfPublicNames(t *testing.T) {
	v := NewView(slice("b", 1, tool("z"), tool("a")), slice("a", 1, tool("m")), slice("a-b", 1, tool("x")))
	want := []string{"a-b__x", "a__m", "b__a", "b__z"}
	if got := publics(v.Items(Tool)); !slices.Equal(got, want) {
		t.Errorf("the list is %v, want %v", got, want)
	}
	i, ok := v.Find(Tool, "b__a")
	if !ok || i.Alias != "b" || i.Name != "a" || !strings.Contains(string(i.Aggregate), `"name":"b__a"`) || !strings.Contains(string(i.Raw), `"name":"a"`) {
		t.Errorf("b__a is %+v", i)
	}
	if _, ok := v.Find(Prompt, "b__a"); ok {
		t.Error("a tool was found among the prompts")
	}
}

func TestResourcesAndViewsAreWrapped(t *testing.T) {
	v := NewView(slice("x", 1,
		record.ListItem{Kind: Resource, Name: "note://1", Raw: []byte(`{"uri":"note://1","name":"one"}`)},
		record.ListItem{Kind: Template, Name: "note://{id}", Raw: []byte(`{"uriTemplate":"note://{id}","name":"notes"}`)},
		record.ListItem{Kind: Tool, Name: "show", Raw: []byte(`{"name":"show","_meta":{"ui":{"resourceUri":"ui://v"},"ui/resourceUri":"ui://v","openai/outputTemplate":"ui://v"}}`)},
	))
	for kind, want := range map[Kind]string{
		Resource: `{"uri":"gw://x/note://1","name":"one"}`,
		Template: `{"uriTemplate":"gw://x/note://{id}","name":"notes"}`,
		Tool:     `{"name":"x__show","_meta":{"ui":{"resourceUri":"ui://x/v"},"ui/resourceUri":"ui://x/v","openai/outputTemplate":"ui://x/v"}}`,
	} {
		if got := string(v.Items(kind)[0].Aggregate); got != want {
			t.Errorf("%s: %s, want %s", kind, got, want)
		}
	}
}

func TestACursorGoesOnInAnotherView(t *testing.T) {
	var items []record.ListItem
	for i := range 10 {
		items = append(items, tool(fmt.Sprintf("t%d", i)))
	}
	v := NewView(slice("x", 1, items...))
	size := len(v.Items(Tool)[0].Aggregate) + 1
	page, next, err := v.Page(Tool, "", 4*size)
	if err != nil || len(page) != 4 || next == "" {
		t.Fatalf("the first page has %d items, next %q, %v", len(page), next, err)
	}
	// Elsewhere, and after t3, on which the page ended, has gone.
	other := NewView(slice("x", 2, slices.Delete(slices.Clone(items), 3, 4)...))
	page, next, err = other.Page(Tool, next, 100*size)
	if err != nil || len(page) != 6 || page[0].Name != "t4" || next != "" {
		t.Fatalf("the second page is %v, next %q, %v", publics(page), next, err)
	}
	if page, next, err = other.Page(Tool, "", 1); len(page) != 1 || next == "" || err != nil {
		t.Errorf("a page of one byte has %d items, next %q, %v", len(page), next, err)
	}
	if page, next, err = other.Page(Prompt, "", 0); len(page) != 0 || next != "" || err != nil {
		t.Errorf("the empty list has %d items, next %q, %v", len(page), next, err)
	}
	for _, bad := range []string{"x", "!!", next, newCursor(Prompt, &Item{Public: "p"}), "AgEA", "AQFkZW1vX19hZGQ"} {
		if bad == "" {
			continue
		}
		if _, _, err := other.Page(Tool, bad, 0); fault.Of(err) != fault.Invalid {
			t.Errorf("cursor %q: %v", bad, err)
		}
	}
}

// There are clients that read only the first page.
func TestAnUpstreamThatListsALotLeavesRoomForOthers(t *testing.T) {
	var many []record.ListItem
	for i := range 1000 {
		item := tool(fmt.Sprintf("%04d", i))
		item.Raw = fmt.Appendf(nil, `{"name":%q,"description":%q}`, item.Name, strings.Repeat("x", 900))
		many = append(many, item)
	}
	v := NewView(slice("a", 1, many...), slice("b", 1, tool("last")))
	var all []string
	for cursor, first := "", true; first || cursor != ""; first = false {
		page, next, err := v.Page(Tool, cursor, 300<<10)
		if err != nil {
			t.Fatal(err)
		}
		names := publics(page)
		if first && (names[len(names)-1] != "b__last" || len(names) < 200 || !slices.IsSorted(names)) {
			t.Errorf("the first page has %d tools and ends with %.20s", len(names), names[len(names)-1])
		}
		all, cursor = append(all, names...), next
	}
	slices.Sort(all)
	if want := publics(v.Items(Tool)); !slices.Equal(all, want) {
		t.Errorf("the pages have %d tools, the list has %d", len(all), len(want))
	}
}

func TestClientsAreToldWhatDiffersAndWhatWasAnnounced(t *testing.T) {
	described := tool("b")
	described.Raw = []byte(`{"name":"b","title":"B"}`)
	old := NewView(slice("x", 1, tool("a"), tool("b")), slice("same", 1, tool("s")))
	same, _ := old.Slice("same")
	again, _ := old.Slice("x")
	word := record.Slice{ID: record.SliceID{Alias: "x"}, Generation: 2}
	word.Announce([]Kind{Prompt}, 9)
	for name, c := range map[string]struct {
		now  *View
		want []Kind
	}{
		"nothing":            {NewView(slice("x", 2, tool("a"), tool("b")), same), nil},
		"a tool is new":      {NewView(slice("x", 2, tool("a"), tool("b"), tool("c")), same), []Kind{Tool}},
		"one says otherwise": {NewView(slice("x", 2, tool("a"), described), same), []Kind{Tool}},
		"a server has gone":  {NewView(same), []Kind{Tool}},
		"one has come":       {NewView(again, same, slice("y", 1, prompt("p"))), []Kind{Prompt}},
		"an empty one came":  {NewView(again, same, slice("empty", 1)), nil},
		"word of a change":   {NewView(newSlice(&word, again.items), same), []Kind{Prompt}},
	} {
		if got := Changed(old, c.now); !slices.Equal(got, c.want) {
			t.Errorf("%s: clients are told of %v, want %v", name, got, c.want)
		}
	}
}

func TestCursorsAreDocumented(t *testing.T) {
	text, err := os.ReadFile("../../../docs/format/ids.md")
	if cursor := newCursor(Tool, &Item{Public: "demo__add"}); err != nil || !strings.Contains(string(text), "`"+cursor+"`") {
		t.Errorf("docs/format/ids.md does not show the cursor %s (%v)", cursor, err)
	}
}

// A caller who can use one rare tool of any upstream has a view of all upstreams and no items.
func TestBytesCountsUpstreamsWithoutVisibleItems(t *testing.T) {
	var list []*Slice
	for i := range 100 {
		list = append(list, slice("s"+strconv.Itoa(i), 1))
	}
	each := reflect.TypeFor[Slice]().Size() + reflect.TypeFor[[kinds][]*Item]().Size()
	if got, least := NewView(list...).Bytes(), len(list)*int(each); got < least {
		t.Errorf("Bytes() = %d, and the filtered copies of its slices take %d", got, least)
	}
}
