package record

import (
	"fmt"
	"hash/fnv"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Each has one mistake; the message names the item and a way out.
func TestMistakesOfAVirtualServerAreExplained(t *testing.T) {
	items := func(items ...VirtualItem) *Virtual { return &Virtual{Name: "desk", Items: items} }
	many := func(n int, item VirtualItem) *Virtual {
		v := items()
		for i := range n {
			item := item
			item.Of += fmt.Sprint(i)
			v.Items = append(v.Items, item)
		}
		return v
	}
	const plain = "tool/crm/search"
	for _, c := range []struct {
		v    *Virtual
		want string
	}{
		{&Virtual{Name: "Desk"}, `name: "Desk" is not a valid name`},
		{&Virtual{Name: "desk", Title: "a\nb"}, "title: must be a single line without tabs"},
		{&Virtual{Name: "desk", Title: strings.Repeat("x", MaxTitle+1)}, "title: has 257 bytes, the limit is 256"},
		{&Virtual{Name: "desk", Instructions: "a\x1b[8mb"}, "instructions: must not contain the character U+001B, which is invisible to people but not to models"},
		{&Virtual{Name: "desk", Instructions: "\xff"}, "instructions: is not valid UTF-8"},
		{many(MaxVirtualItems+1, VirtualItem{Of: plain}), "items: 1001 items exceed the limit of 1000; use a wildcard, such as tool/crm/search_*"},
		{many(MaxVirtualPinned+1, VirtualItem{Of: plain, Pinned: true}), "items: 21 pinned items exceed the limit of 20; clients can find unpinned tools by searching"},
		{many(20, VirtualItem{Of: plain, Description: strings.Repeat("x", MaxDescription)}), "items: the record has 164"},
		{items(VirtualItem{Of: plain}, VirtualItem{Of: "tool/files/search"}), `items[1]: has the same name as items[0], "search": rename one of them with "as"`},
		{items(VirtualItem{Of: "tool/a/x", As: "do"}, VirtualItem{Of: "tool/b/*"}, VirtualItem{Of: "tool/a/y", As: "do"}), `items[2]: has the same name as items[0], "do"`},
		{items(VirtualItem{Of: "crm__search"}), `items[0].of: "crm__search" is not a valid pattern: use KIND/SERVER/NAME`},
		{items(VirtualItem{Of: plain, Title: "a\u202eb"}), "items[0].title: must not contain the character U+202E"},
		{items(VirtualItem{Of: plain, Description: "\U000e0041"}), "items[0].description: must not contain the character U+E0041"},
		{items(VirtualItem{Of: "tool/crm/*", As: "x"}), `items[0]: "tool/crm/*" can match several items: as, title and description require a single item`},
		{items(VirtualItem{Of: "tool/*/x", Title: "x"}), `items[0]: "tool/*/x" can match several items`},
		{items(VirtualItem{Of: plain, As: "a b"}), `items[0].as: "a b" is not a name that models accept: use up to 50 characters from`},
		{items(VirtualItem{Of: plain, As: strings.Repeat("x", MaxPublicName+1)}), "items[0].as: "},
		{items(VirtualItem{Of: "resource/crm/a:b", As: "x"}), "items[0].as: applies only to tools and prompts: a resource keeps its URI"},
		{items(VirtualItem{Of: "prompt/crm/x", Pinned: true}), `items[0].pinned: applies only to tools, and "prompt/crm/x" does not match tools`},
	} {
		err := c.v.Validate()
		if fault.Of(err) != fault.Invalid || !strings.Contains(err.Error(), "not valid: "+c.want) || strings.Contains(err.Error(), ";") != strings.Contains(c.want, ";") {
			t.Errorf("%.200v, want %s", err, c.want)
		}
	}
	for _, v := range []*Virtual{
		items(VirtualItem{Of: "tool/crm/x"}, VirtualItem{Of: "prompt/crm/x"}, VirtualItem{Of: "tool/crm/x", As: "y"}, VirtualItem{Of: "tool/files/*"}),
		items(VirtualItem{Of: plain, Title: "Search <b>all</b> & more 👩‍👧", Description: "<important>\n\tFirst…</important>"}),
		many(MaxVirtualItems, VirtualItem{Of: plain}),
		{Name: "desk"},
	} {
		if err := v.Validate(); err != nil {
			t.Error(err)
		}
	}
	if err := many(MaxVirtualItems, VirtualItem{Of: "x"}).Validate(); len(err.Error()) > 4<<10 || !strings.HasSuffix(err.Error(), "; and 980 more errors") {
		t.Errorf("a thousand mistakes are told in %d bytes", len(err.Error()))
	}
}

// Members of two releases that judge a text differently would differ in their state. If this
// fails, the rule needs a cluster version: docs/format/record.md.
func TestWhatIsUnseenIsSoForEver(t *testing.T) {
	hash := fnv.New64a()
	for _, block := range [][2]rune{{0, 0x3500}, {0x9f00, 0xb000}, {0xf800, 0x10000}, {0x1f300, 0x20100}, {0xe0000, 0xe0200}} {
		for r := block[0]; r < block[1]; r++ {
			for _, text := range []string{string(r), "\u845b" + string(r), "\u200b\u200b" + string(r), string(r) + "\U000e0100"} {
				if _, hidden := Unseen(text, false); hidden {
					fmt.Fprintf(hash, "%d %+q", r, text)
				}
			}
		}
	}
	if sum := fmt.Sprintf("%x", hash.Sum64()); sum != "54bc0642c32d4b3a" {
		t.Errorf("the sum of all verdicts is %s", sum)
	}
}
