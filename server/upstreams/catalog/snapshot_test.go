package catalog

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func prompt(name string) record.ListItem {
	return record.ListItem{Kind: Prompt, Name: name, Raw: []byte(`{"name":"` + name + `"}`)}
}

func resource(kind Kind, uri string) record.ListItem {
	return record.ListItem{Kind: kind, Name: uri, Raw: []byte(`{"` + NameField(kind) + `":"` + uri + `","name":"r"}`)}
}

func hiding(t *testing.T, patterns ...string) *record.HiddenTools {
	t.Helper()
	h := &record.HiddenTools{Revision: 1}
	for _, of := range patterns {
		if err := h.Add(record.HidingRule{Of: of, By: self}); err != nil {
			t.Fatal(err)
		}
	}
	return h
}

func virtualOf(t *testing.T, all *View, items ...record.VirtualItem) *View {
	t.Helper()
	r := record.Virtual{Name: "desk", Items: items, Revision: 1}
	if err := r.Validate(); err != nil {
		t.Fatal(err)
	}
	v, ok := NewSnapshot(all, new(record.HiddenTools), []record.Virtual{r}, nil).Virtual("desk")
	if !ok {
		t.Fatal("there is no virtual server")
	}
	return v
}

func TestHiddenToolsAreInNoView(t *testing.T) {
	all := NewView(slice("crm", 1, tool("search"), tool("delete_account"), prompt("delete_all")), slice("notes", 1, tool("add")))
	r := record.Virtual{Name: "desk", Items: []record.VirtualItem{{Of: "tool/crm/delete_account"}, {Of: "tool/crm/search"}}}
	e := NewSnapshot(all, hiding(t, "tool/*/delete_*"), []record.Virtual{r}, nil)
	if got, want := publics(e.Shown.Items(Tool)), []string{"crm__search", "notes__add"}; !slices.Equal(got, want) {
		t.Errorf("clients see %v, want %v", got, want)
	}
	if len(e.Shown.Items(Prompt)) != 1 {
		t.Error("a prompt was hidden with the tools")
	}
	v, _ := e.Virtual("desk")
	if got := publics(v.Items(Tool)); !slices.Equal(got, []string{"search"}) {
		t.Errorf("the virtual server shows %v", got)
	}
	if left := v.Virtual.Left; len(left) != 1 || left[0].Item != 0 {
		t.Errorf("what is left out is %+v", left)
	}
	if !slices.Equal(e.HiddenOf("crm"), []string{"delete_account"}) || e.HiddenOf("notes") != nil {
		t.Errorf("hidden are %v and %v", e.HiddenOf("crm"), e.HiddenOf("notes"))
	}
	kept, _ := all.Slice("notes")
	if now, _ := e.Shown.Slice("notes"); now != kept {
		t.Error("an upstream without hidden tools was made anew")
	}
}

func TestAVirtualServerHasNamesOfItsOwn(t *testing.T) {
	all := NewView(slice("crm", 1, tool("search"), tool("get.user")), slice("tracker", 1, tool("create_issue"), prompt("triage")))
	v := virtualOf(t, all,
		record.VirtualItem{Of: "tool/crm/*"},
		record.VirtualItem{Of: "tool/tracker/create_issue", As: "open_ticket", Title: "Ticket", Description: "Opens a ticket.", Pinned: true},
		record.VirtualItem{Of: "prompt/tracker/triage"},
	)
	if got, want := publics(v.Items(Tool)), []string{"get_user", "open_ticket", "search"}; !slices.Equal(got, want) {
		t.Fatalf("the tools are %v, want %v", got, want)
	}
	i, _ := v.Find(Tool, "open_ticket")
	if i.Alias != "tracker" || i.Name != "create_issue" || !v.Virtual.Pinned("open_ticket") || v.Virtual.Pinned("search") {
		t.Errorf("open_ticket is %+v", i)
	}
	for _, want := range []string{`"name":"open_ticket"`, `"title":"Ticket"`, `"description":"Opens a ticket."`, `"inputSchema":{"type":"object"}`} {
		if !strings.Contains(string(i.Aggregate), want) {
			t.Errorf("open_ticket is listed as %s, without %s", i.Aggregate, want)
		}
	}
	if _, ok := v.Find(Prompt, "triage"); !ok {
		t.Error("the prompt is missing")
	}
}

// Nothing that a client knows becomes something else because a server has come.
func TestWhoComesLaterDoesNotTakeAName(t *testing.T) {
	at := func(s *Slice, day int) *Slice {
		s.Registered = time.Date(2026, 1, day, 0, 0, 0, 0, time.UTC)
		return s
	}
	old := at(slice("zoo", 1, tool("search"), tool("feed")), 1)
	items := []record.VirtualItem{{Of: "tool/*/search*"}, {Of: "tool/zoo/feed"}, {Of: "tool/*/feed"}}
	for _, all := range []*View{NewView(old), NewView(old, at(slice("ark", 1, tool("search"), tool("feed")), 2))} {
		v := virtualOf(t, all, items...)
		for _, name := range []string{"search", "feed"} {
			if i, ok := v.Find(Tool, name); !ok || i.Alias != "zoo" {
				t.Errorf("%s is %+v among %v", name, i, publics(v.Items(Tool)))
			}
		}
		if _, ok := all.Slice("ark"); ok && len(v.Items(Tool)) != 4 {
			t.Errorf("the newcomer's tools are not there under their long names: %v", publics(v.Items(Tool)))
		}
	}
}

func TestAVirtualServerReachesOnlyItsOwnResources(t *testing.T) {
	all := NewView(
		slice("files", 1, resource(Resource, "file:///docs/a"), resource(Resource, "file:///keys/b")),
		slice("users", 1, resource(Template, "users://{id}/profile"), resource(Template, "users://files/{+path}")),
		slice("charts", 1, resource(Resource, "ui://chart"), resource(Resource, "ui://other"),
			record.ListItem{Kind: Tool, Name: "draw", Raw: []byte(`{"name":"draw","_meta":{"ui":{"resourceUri":"ui://chart"}}}`)}),
	)
	v := virtualOf(t, all, record.VirtualItem{Of: "resource/files/file:///docs/*"}, record.VirtualItem{Of: "resource/users/users://{id}/profile"},
		record.VirtualItem{Of: "resource/users/users://files/{+path}"}, record.VirtualItem{Of: "tool/charts/draw"})
	if got, want := publics(v.Items(Resource)), []string{"gw://files/file:///docs/a"}; !slices.Equal(got, want) {
		t.Errorf("the resources are %v, want %v", got, want)
	}
	for _, c := range []struct {
		alias, uri string
		want       bool
	}{
		{"files", "file:///docs/new", true},
		{"files", "file:///keys/b", false},
		{"files", "file:///docs/../keys/b", false},
		{"files", "file:///docs/%2e%2e/keys/b", false},
		{"users", "users://7/profile", true},
		{"users", "users://7/password", false},
		{"users", "users://files/a/b", true},
		{"users", "users://files/../7/password", false},
		{"other", "file:///docs/new", false},
		{"charts", "ui://chart", true}, // a host shows it beside the tool
		{"charts", "ui://other", false},
	} {
		if got := v.Reaches(c.alias, c.uri); got != c.want {
			t.Errorf("%s of %s can be reached: %v", c.uri, c.alias, got)
		}
	}
}

func TestOnlyWhatChangedIsMadeAnew(t *testing.T) {
	crm, notes := slice("crm", 1, tool("search")), slice("notes", 1, tool("add"))
	virtuals := []record.Virtual{
		{Name: "a", Revision: 1, Items: []record.VirtualItem{{Of: "tool/crm/search"}}},
		{Name: "b", Revision: 2, Items: []record.VirtualItem{{Of: "tool/*/*"}}},
	}
	before := NewSnapshot(NewView(crm, notes), hiding(t, "tool/notes/x"), virtuals, nil)
	now := NewSnapshot(NewView(crm, slice("notes", 2, tool("add"), tool("x"))), hiding(t, "tool/notes/x"), virtuals, before)
	was, _ := before.Virtual("a")
	if is, _ := now.Virtual("a"); is != was {
		t.Error("a virtual server was made anew because of an upstream that it does not have")
	}
	if len(Changed(before.Shown, now.Shown)) != 0 {
		t.Error("clients are told that a hidden tool has come")
	}
	changed := slices.Clone(virtuals)
	changed[0].Revision, changed[0].Items = 3, nil
	after := NewSnapshot(now.All, hiding(t, "tool/notes/x"), changed, now)
	if is, _ := after.Virtual("a"); len(is.Items(Tool)) != 0 {
		t.Error("the virtual server is as it was before its record changed")
	}
	if after.Shown != now.Shown {
		t.Error("all were made anew because of a virtual server")
	}
}

func TestPeopleNameToolsAsTheySeeThem(t *testing.T) {
	e := NewSnapshot(NewView(slice("crm", 1, tool("get.user"), tool("search"))), new(record.HiddenTools), nil, nil)
	for text, want := range map[string]string{
		"crm__search":       "tool/crm/search",
		"crm__get_user":     "tool/crm__get_user",
		"crm__*":            "tool/crm/*",
		"crm__sea*":         "tool/crm/sea*",
		"crm__get_*":        "tool/crm__get_*",
		"*__delete_*":       "tool/*__delete_*",
		"crm__get.*":        "tool/crm/get.*",
		"*_delete":          `invalid: invalid tool name "*_delete"`,
		"new__tool":         "tool/new/tool",
		"tool/crm/get.user": "tool/crm/get.user",
		"prompt/crm/*":      "prompt/crm/*",
		"crm":               `invalid: "crm" is a server, not a tool`,
		"search":            `invalid: invalid tool name "search"`,
	} {
		got, err := e.Pattern(text)
		if err != nil && !strings.Contains(err.Error(), strings.TrimPrefix(want, "invalid: ")) || err == nil && got.String() != want {
			t.Errorf("%s is read as %v, %v, want %s", text, got, err, want)
		}
	}
}

func TestTokensAreAQuarterOfWhatModelsRead(t *testing.T) {
	raw := `{"name":"add","title":"not read","description":"Adds.","inputSchema":{"type":"object"}}`
	v := NewView(slice("crm", 1, record.ListItem{Kind: Tool, Name: "add", Raw: []byte(raw)}))
	read := `{"name":"crm__add","description":"Adds.","inputSchema":{"type":"object"}}`
	if got := v.Items(Tool)[0].Tokens(); got != (len(read)+3)/4 {
		t.Errorf("%d tokens for %d bytes", got, len(read))
	}
}
