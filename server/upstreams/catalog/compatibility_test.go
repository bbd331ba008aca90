package catalog

import (
	"bytes"
	"cmp"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func toolWithKeywords(name, keywords string) record.ListItem {
	return record.ListItem{Kind: Tool, Name: name, Raw: []byte(`{"name":"` + name + `","inputSchema":{"type":"object",` + keywords + `}}`)}
}

func TestSchemasAreRepairedOrReported(t *testing.T) {
	a := func(schema string) string { return `"properties":{"a":` + schema + `}` }
	for _, test := range []struct{ keywords, repaired, reasons string }{
		{`"oneOf":[{}],"not":{}`, "", "a top-level oneOf; a top-level not"},
		{`"any\u004ff":[{}]`, "", "a top-level anyOf"},
		{`"properties":{"created<":{},"b[]":{}}`, "", `the property name "created<"`},
		{a(`{"anyOf":[true,{"properties":{"":{}}}]}`), "", `the property name "" at properties.a.anyOf.1`},
		{a(`{"type":"int"}`), "", "an invalid value of type at properties.a"},
		{a(`{"$id":"#/properties/a"}`), "", "an invalid value of $id at properties.a"},
		{a(`{"maxLength":1.5}`), "", "an invalid value of maxLength at properties.a"},
		{`"properties":{"a":{}},"required":["a","a"]`, "", "an invalid value of required"},
		{a(`{"type":"string","enum":["open",""]}`), "", "an empty string in an enum at properties.a"},
		{a(`{"items":{"enum":["a",256]}}`), "", "a number or boolean in an enum at properties.a.items"},
		{a(`{"anyOf":[{"enum":[true]}]}`), "", "a number or boolean in an enum at properties.a.anyOf.0"},
		{a(`{"type":"object","required":["b"]}`), "", `the undeclared required property "b" at properties.a`},
		{`"properties":{"a":{}},"required":["\u0061","b"]`, "", `the undeclared required property "b"`},
		{a(`{"type":"string","properties":{}}`), "", "properties or required with the type string at properties.a"},
		{a(`{"enum":["a",null],"default":"","oneOf":[{"required":["b"]}]}`), "", ""},

		{a(`{"type":["null","array"]}`), a(`{"type":["null","array"],"items":{}}`), ""},
		{`"$defs":{"x y":{"items":{"type":"array"}}}`, `"$defs":{"x y":{"items":{"type":"array","items":{}}}}`, ""},
		{a(`{"type":"array","items":[]}`), a(`{"type":"array","items":{}}`), ""},
		{a(`{"items":[{"type":"array"},{"type":"array"}],"maxItems":2}`), a(`{"items":{"type":"array","items":{}},"maxItems":2}`), ""},
		{a(`{"minimum":0.10,"exclusiveMinimum":true,"exclusiveMaximum":false}`), a(`{"exclusiveMinimum":0.10}`), ""},

		// A repair would change the meaning.
		{a(`{"allOf":[{"type":"array"}],"unevaluatedItems":false}`), "", "an array without items at properties.a.allOf.0"},
		{a(`{"items":[{"type":"string"}]}`), "", "a list as items at properties.a"},
		{a(`{"items":[{"type":"string"},{}],"maxItems":2}`), "", "a list as items at properties.a"},
		{a(`{"items":[{}],"maxItems":1},"b":{"$ref":"#/properties/a/items/0"}`), "", "a list as items at properties.a"},
		{`"$schema":"http://json-schema.org/draft-04/schema#","minimum":0,"exclusiveMinimum":true`, "", "an invalid value of exclusiveMinimum"},

		// Names and values are data.
		{`"properties":{"anyOf":{},"items":{},"type":{},"properties":{"$ref":"#"}}`, "", ""},
		{`"properties":{"default":{"type":"array"},"unevaluatedItems":{}}`, `"properties":{"default":{"type":"array","items":{}},"unevaluatedItems":{}}`, ""},
		{a(`{"default":{"type":"array"},"const":{"properties":{"<":1}},"enum":[{"type":"array"}],"x-a":{"type":"array"}}`), "", ""},
		{`"patternProperties" : {"^x":{}}, "dependencies":{"a":["b"]}`, "", ""},
	} {
		got, found := ForProviders(Mend(Tool, toolWithKeywords("t", test.keywords).Raw, false))
		var reasons []string
		for _, f := range found {
			reasons = append(reasons, f.Reason)
		}
		if want := toolWithKeywords("t", cmp.Or(test.repaired, test.keywords)).Raw; !bytes.Equal(got, want) || strings.Join(reasons, "; ") != test.reasons {
			t.Errorf("got %s %q\nwant %s %q", got, reasons, want, test.reasons)
		}
	}
}

func TestRepairsDoNotChangeTheHash(t *testing.T) {
	listed := toolWithKeywords("t", `"properties":{"a":{"type":"array"}}`)
	want := HashOf(Tool, listed.Raw)
	listed.Raw = Mend(Tool, listed.Raw, false)
	if o := slice("crm", 1, listed).opinions()[0]; o.Hash != want || !bytes.Contains(o.Aggregate, []byte(`"items":{}`)) {
		t.Errorf("%s has the hash %s, want a repair and %s", o.Aggregate, o.Hash, want)
	}
}

func TestToolsOutsideTheCatalogAreWithheld(t *testing.T) {
	s := slice("crm", 1, tool("known"))
	s.withholding = true
	e := NewSnapshot(NewView(s), hiding(t), nil, nil)
	for keywords, want := range map[string]bool{`"anyOf":[{}]`: true, `"properties":{"a":{"type":"array"}}`: false, `"properties":1`: false} {
		for _, name := range []string{"known", "new"} {
			if got := e.Hides(record.PatternTool, "crm", name, toolWithKeywords(name, keywords).Raw); got != want {
				t.Errorf("%s with %s: hidden = %v", name, keywords, got)
			}
		}
	}
}
