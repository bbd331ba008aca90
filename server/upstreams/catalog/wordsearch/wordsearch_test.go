package wordsearch_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/unicode/norm"

	"github.com/mcpraft/mcpraft/server/upstreams/catalog/wordsearch"
)

// shelf are two parts, and the documents of both as one list: by their first word.
var shelf = [][]string{
	{
		"create_order: Places an order for a customer",
		"delete_order: Takes an order back, for good",
		"listOrders: All orders of a customer, newest first",
		"shipOrder: Sends what was ordered on its way",
	},
	{
		"add_plant: Notes that a plant was bought",
		"prune: Cuts branches of a plant",
		"water_plants: Waters the plants of a bed",
		"植物の検索: 植物を名前で探します",
	},
}

// A list is the documents of a shelf that are not hidden, by name.
type list struct {
	wordsearch.List
	names []string
}

func listOf(shelf [][]string, hidden ...string) *list {
	type number struct {
		index    *wordsearch.Index
		document int
	}
	all, l := make(map[string]number), new(list)
	for _, documents := range shelf {
		x := new(wordsearch.Index)
		for _, d := range documents {
			name, about, _ := strings.Cut(d, ": ")
			all[name] = number{x, x.Add(wordsearch.Text{Text: name, Weight: 3, Length: 3}, wordsearch.Text{Text: about, Weight: 1, Length: 10})}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if !slices.Contains(hidden, name) {
			l.Add(all[name].index, all[name].document)
			l.names = append(l.names, name)
		}
	}
	return l
}

func (l *list) search(query string, n int) (names []string, fit float64) {
	found := l.Search(query, n)
	for _, at := range found.Places {
		names = append(names, l.names[at])
	}
	return names, found.Fit
}

func TestSearchFindsByWhatIsMeant(t *testing.T) {
	l := listOf(shelf)
	for query, want := range map[string]string{
		"create order":                "create_order",
		"list the customers' orders":  "listOrders",
		"shipping":                    "shipOrder",
		"watering":                    "water_plants",
		"cut a branch":                "prune",
		"remove an order":             "delete_order",
		"ship":                        "shipOrder",
		"検索":                          "植物の検索",
		"PLANTS: cutting, branch?!":   "prune",
		"put something on the orders": "create_order",
	} {
		names, _ := l.search(query, 3)
		if len(names) == 0 || names[0] != want {
			t.Errorf("%q finds %q, want %s first", query, names, want)
		}
	}
}

func TestSearchIgnoresParticlesAndAccents(t *testing.T) {
	l := listOf([][]string{{
		"calendar: 캘린더에서 일정을 조회합니다",
		"library: 책을 빌립니다",
		"event: Crée un événement",
		"street: Findet eine Straße in Łódź",
		"balance: Показывает остаток на счёте",
		"guide: ガイドを表示",
		"plain: Lists the cafe menu",
	}})
	for query, want := range map[string]string{
		"일정 조회":                  "calendar",
		"캘린더를":                   "calendar",
		norm.NFD.String("일정"):    "calendar",
		"책":                      "library",
		"ÉVÉNEMENT":              "event",
		"e\u0301ve\u0301nements": "event",
		"evenement":              "event",
		"strasse":                "street",
		"lodz":                   "street",
		"счете":                  "balance",
		"ｶﾞｲﾄﾞ":                  "guide",
		"café":                   "plain",
		"ｍｅｎｕ":                   "plain",
	} {
		if names, _ := l.search(query, 3); !slices.Equal(names, []string{want}) {
			t.Errorf("%q finds %q, want %s", query, names, want)
		}
	}
}

func TestFitTellsWhetherAnythingFits(t *testing.T) {
	l := listOf(shelf)
	if _, fit := l.search("water plants", 1); fit < 0.6 || fit > 1 {
		t.Errorf("the fit of a good query is %.2f", fit)
	}
	if _, fit := l.search("book flights, airline ticket, plant", 1); fit > 0.2 {
		t.Errorf("the fit of a query with one common word of many is %.2f", fit)
	}
	for _, query := range []string{"", "the of and", "xylophone", "?"} {
		if names, fit := l.search(query, 5); len(names) != 0 || fit != 0 {
			t.Errorf("%q finds %q, fit %.2f", query, names, fit)
		}
	}
}

func TestEqualDocumentsAreInListOrder(t *testing.T) {
	same := func(names ...string) []string {
		var documents []string
		for _, n := range names {
			documents = append(documents, n+": Counts sheep")
		}
		return documents
	}
	for _, shelf := range [][][]string{{same("c", "a"), same("b", "d")}, {same("d", "b", "c", "a")}} {
		l := listOf(shelf)
		if names, _ := l.search("sheep", 3); !slices.Equal(names, []string{"a", "b", "c"}) {
			t.Errorf("found %q", names)
		}
	}
}

// What is not in the list changes nothing: neither results nor their order.
func TestWhatIsNotInTheListCountsForNothing(t *testing.T) {
	hidden := []string{"create_order", "delete_order", "prune"}
	l := listOf(shelf, hidden...)
	var fewer [][]string
	for _, documents := range shelf {
		fewer = append(fewer, slices.DeleteFunc(slices.Clone(documents), func(d string) bool {
			name, _, _ := strings.Cut(d, ":")
			return slices.Contains(hidden, name)
		}))
	}
	without := listOf(fewer)
	for _, query := range []string{"create order", "orders of a customer, plants", "prune plant", "delete"} {
		names, fit := l.search(query, 10)
		want, wantFit := without.search(query, 10)
		if !slices.Equal(names, want) || fit != wantFit {
			t.Errorf("%q finds %q (%v), without the others %q (%v)", query, names, fit, want, wantFit)
		}
	}
}

func FuzzSearch(f *testing.F) {
	f.Add("browserNavigateBack HTTPServer utf8 planned", "navigating")
	f.Add("植物\xff検索 ไทย e\u0301te\u0301", "検索")
	f.Add("ies ed ing s ss", strings.Repeat("a", 100))
	f.Fuzz(func(t *testing.T, text, query string) {
		x := new(wordsearch.Index)
		first, second := x.Add(wordsearch.Text{Text: text, Weight: 1, Length: 3}), x.Add()
		var l wordsearch.List
		l.Add(x, second)
		l.Add(x, first)
		found := l.Search(query, 5)
		if len(found.Places) > 1 || !(found.Fit >= 0 && found.Fit <= 1) || len(found.Places) == 1 && found.Places[0] != 1 {
			t.Fatalf("found %+v", found)
		}
		if itself := l.Search(text, 5); len(found.Places) == 1 && len(itself.Places) == 0 {
			t.Fatalf("%q is found by %q, and not by itself", text, query)
		}
	})
}
