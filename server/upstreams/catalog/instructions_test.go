package catalog

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// instructed returns a view with one upstream for each text.
func instructed(texts ...string) *View {
	var list []*Slice
	for i, text := range texts {
		s := slice(fmt.Sprintf("up-%03d", i), 1, tool("t"))
		s.Instructions = text
		list = append(list, s)
	}
	return NewView(list...)
}

// retained returns the part of text that a client with that limit retains.
func retained(text string, limit int) string {
	units := utf16.Encode([]rune(text))
	return string(utf16.Decode(units[:min(limit, len(units))]))
}

// textsByAlias reassembles the instructions of each upstream without white space. It fails the test
// if a line is neither a header nor quoted.
func textsByAlias(t *testing.T, merged string) map[string]string {
	texts, alias := make(map[string]string), ""
	for line := range strings.Lines(strings.TrimPrefix(merged, aggregateInstructions)) {
		if header, ok := strings.CutPrefix(line, "# "); ok {
			alias = strings.Fields(header)[0]
		} else if text, ok := strings.CutPrefix(line, ">"); ok {
			texts[alias] += strings.Join(strings.Fields(strings.ReplaceAll(text, ellipsis, "")), "")
		} else if line != "\n" {
			t.Errorf("the line %q is not quoted", line)
		}
	}
	return texts
}

func TestUpstreamsShareTheInstructionsFairly(t *testing.T) {
	for name, unit := range map[string]string{
		"sentences": "More guidance. ", "one word": "x", "lines": "a\n# crm\r\n", "separators": "a\u2028", "wide": "語", "surrogates": "😀",
	} {
		for _, n := range []int{2, 5, 15} {
			long := strings.Repeat(unit, 9000/len(unit))
			merged, _ := instructed(append(slices.Repeat([]string{long}, n), "Be brief.")...).Instructions()
			if len(merged) > maxInstructions || !utf8.ValidString(merged) {
				t.Errorf("%s, %d upstreams: %d bytes, or invalid UTF-8", name, n, len(merged))
			}
			for _, limit := range []int{2048, 4096, maxInstructions} {
				texts := textsByAlias(t, strings.TrimRight(retained(merged, limit), "# "))
				if got := texts[fmt.Sprintf("up-%03d", n)]; got != "Bebrief." {
					t.Errorf("%s, %d upstreams, limit %d: the short text is %q", name, n, limit, got)
				}
				for i := range n {
					if own, first := len(texts[fmt.Sprintf("up-%03d", i)]), len(texts["up-000"]); own == 0 || own > 2*first || first > 2*own {
						t.Errorf("%s, %d upstreams, limit %d: upstream %d has %d bytes, and the first has %d", name, n, limit, i, own, first)
					}
				}
			}
		}
	}
}

func TestInstructionsAreCompleteForOtherClients(t *testing.T) {
	for _, test := range []struct {
		lengths []int
		cut     string
	}{
		{[]int{100, 100}, ""},
		{[]int{1500, 1500}, ""},
		{[]int{3000}, ""},
		{[]int{6000}, "up-000"},
		{[]int{100, 6000}, "up-001"},
		{[]int{1500, 1500, 1500, 1500, 20}, "up-000 up-001 up-002 up-003"},
	} {
		var texts []string
		for _, n := range test.lengths {
			texts = append(texts, strings.Repeat("語a ", n/3))
		}
		merged, cut := instructed(texts...).Instructions()
		if got := strings.Join(cut, " "); got != test.cut || (got == "") != (retained(merged, ClientInstructions) == merged) {
			t.Errorf("%v: %q are cut in %d characters, want %q", test.lengths, got, utf8.RuneCountInString(merged), test.cut)
		}
		for i, text := range texts {
			if textsByAlias(t, merged)[fmt.Sprintf("up-%03d", i)] != strings.ReplaceAll(text, " ", "") {
				t.Errorf("%v: text %d is incomplete", test.lengths, i)
			}
		}
		if len(texts) == 1 && strings.Contains(merged, "(continued)") {
			t.Errorf("%v: a single text is split", test.lengths)
		}
	}
}

func TestInstructionsOfManyUpstreamsAreBounded(t *testing.T) {
	merged, cut := instructed(slices.Repeat([]string{strings.Repeat("Be careful. ", 100)}, 1000)...).Instructions()
	if served := len(textsByAlias(t, merged)); len(merged) > maxInstructions || len(cut) != 1000 || served < 150 || strings.Contains(merged, "(continued)") {
		t.Errorf("%d bytes for %d upstreams, and %d are cut", len(merged), served, len(cut))
	}
}

func BenchmarkFootprint(b *testing.B) {
	var list []*Slice
	for i := range 1000 {
		var tools []record.ListItem
		for n := range 30 {
			tools = append(tools, tool(fmt.Sprint("t", n)))
		}
		s := slice(fmt.Sprint("up-", i), 1, tools...)
		s.Instructions = strings.Repeat("Be careful. ", 125)
		list = append(list, s)
	}
	v := NewView(list...)
	for b.Loop() {
		v.mergeInstructions()
		v.measure()
	}
}
