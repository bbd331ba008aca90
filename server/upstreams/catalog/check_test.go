package catalog

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// TestWhatSpoilsAListIsNamed has one bad item per line, and how the reason begins.
func TestWhatSpoilsAListIsNamed(t *testing.T) {
	for _, c := range []struct {
		kind   Kind
		raw    string
		reason string
	}{
		{Tool, `"t"`, "it is not an object"},
		{Tool, `{"name":7,"inputSchema":{"type":"object"}}`, "its name is not a string"},
		{Tool, `{"name":null,"inputSchema":{"type":"object"}}`, "it has no name"},
		{Tool, `{"name":"","inputSchema":{"type":"object"}}`, "its name is empty"},
		{Tool, `{"name":"` + strings.Repeat("x", record.MaxItemName+1) + `"}`, "its name has 2049 bytes"},
		{Tool, `{"name":"t","inputSchema":{"type":"object"},"description":"` + strings.Repeat("x", record.MaxItemBytes) + `"}`, "it has 65597 bytes"},
		{Tool, `{"name":"a\u202eb"}`, "it has the character U+202E"},
		{Tool, `{"name":"a\u200bb"}`, "its name has the character U+200B"},
		{Tool, `{"name":"a\u200db"}`, "its name has the character U+200D"},
		{Tool, schemaOf(`"object"`), "its inputSchema is not a schema"},
		{Tool, schemaOf(`{"type":"string"}`), `its inputSchema is not of type "object"`},
		{Tool, schemaOf(`{"anyOf":[{"type":"object"},{"type":"string"}]}`), `its inputSchema is not of type "object"`},
		{Tool, schemaOf(`{"type":"object","properties":{"a":"string"}}`), "its inputSchema has something where a schema belongs"},
		{Tool, schemaOf(`{"type":"object","properties":"a"}`), "its inputSchema has properties that are not an object"},
		{Tool, schemaOf(`{"type":"object","$ref":"http://x.example/s"}`), "its inputSchema has a $ref that leads to http://x.example/s, which is never fetched"},
		{Tool, schemaOf(`{"type":"object","anyOf":[{"properties":{"a":{"$dynamicRef":"//x.example"}}}]}`), "its inputSchema has a $dynamicRef that leads to //x.example"},
		{Tool, schemaOf(`{"type":"object","not":` + strings.Repeat(`{"not":`, 80) + "{}" + strings.Repeat("}", 80) + "}"), "its inputSchema has schemas nested deeper than 64"},
		{Resource, `{"uri":7,"name":"n"}`, "its uri is not a string"},
		{Template, `{"uriTemplate":"a:{b}"}`, "it has no name"},
	} {
		if found := inspect(c.kind, []byte(c.raw), false); !strings.HasPrefix(found.reason, c.reason) {
			t.Errorf("%s %.100s: %q, want %q", c.kind, c.raw, found.reason, c.reason)
		}
	}
}

func schemaOf(schema string) string { return `{"name":"t","inputSchema":` + schema + `}` }

// TestWhatClientsRefuseIsMended has an item per line as an upstream lists it, and as
// clients are shown it.
func TestWhatClientsRefuseIsMended(t *testing.T) {
	withOutput := func(schema string) string {
		return `{"name":"t","inputSchema":{"type":"object"},"outputSchema":` + schema + `}`
	}
	const plain = `{"name":"t","inputSchema":{"type":"object"}}`
	for _, c := range []struct {
		kind     Kind
		raw, now string
		lost     string // how the note begins of what is left out; "" for none
	}{
		{Tool, plain, plain, ""},
		{Tool, `{"title":null,"name":"t","inputSchema":{"type":"object"},"_meta":null,"x":null}`, `{"name":"t","inputSchema":{"type":"object"},"x":null}`, ""},
		{
			Tool, `{"name":"t","annotations":{"readOnlyHint":null,"title":"T","openWorldHint":null},"inputSchema":{"type":"object"}}`,
			`{"name":"t","annotations":{"title":"T"},"inputSchema":{"type":"object"}}`, "",
		},
		{Tool, `{"name":"t","annotations":{"readOnlyHint":"yes"}}`, `{"name":"t","annotations":{},"inputSchema":{"type":"object"}}`, "its annotations.readOnlyHint is left out: it is not true or false"},
		{Tool, `{"name":"t","annotations":[],"inputSchema":[]}`, `{"name":"t","annotations":{},"inputSchema":{"type":"object"}}`, ""},
		{Tool, `{"name":"t","inputSchema":null}`, plain, ""},
		{Tool, schemaOf(`true`), plain, ""},
		{Tool, schemaOf(`{}`), plain, ""},
		{Tool, schemaOf(`{"type":["object","null"]}`), plain, ""},
		{
			Tool, schemaOf(`{"type":"object","properties":{"a":true,"b":false,"c":null,"d":{"properties":{"e":true},"title":null,"default":null}},"required":null}`),
			schemaOf(`{"type":"object","properties":{"a":{},"b":{"not":{}},"c":{},"d":{"properties":{"e":true},"default":null}}}`), "",
		},
		{Tool, schemaOf(`{"properties":[],"required":[1]}`), schemaOf(`{"properties":{},"type":"object"}`), "its inputSchema.required is left out: it is not a list of names"},
		{Tool, withOutput(`{"type":"array"}`), plain, `its outputSchema is left out: it is not of type "object"`},
		{Tool, withOutput(`{"type":"object","properties":{"a":{"$ref":"https://x"}}}`), withOutput(`{"type":"object","properties":{"a":{}}}`), "its outputSchema.$ref is left out: it leads nowhere"},
		{
			Tool, withOutput(`{"type":"object","id":"x","$defs":{"a b":{"$id":"#x"},"c":{"$id":"#x"}},"properties":{"a":{"pattern":"(?P<y>.)","nullable":true,"minimum":"1","enum":[]},"b":{"$ref":"#/$defs/a%20b"}}}`),
			withOutput(`{"type":"object","$defs":{"a b":{"$id":"#x"},"c":{}},"properties":{"a":{},"b":{"$ref":"#/$defs/a%20b"}}}`), "its outputSchema.id is left out: it is not a keyword any more",
		},
		{Tool, withOutput(`{"properties":{"a":true}}`), withOutput(`{"properties":{"a":{}},"type":"object"}`), ""},
		{
			Tool, `{"icons":[{"src":"a","sizes":"48x48","theme":null},{"src":7},null,{"src":"b"}],"name":"t","inputSchema":{"type":"object"}}`,
			`{"icons":[{"src":"a"},{"src":"b"}],"name":"t","inputSchema":{"type":"object"}}`, "its icons[0].sizes is left out: it is not an array",
		},
		{Tool, `{"name":"t","icons":[{"src":"` + strings.Repeat("x", record.MaxItemBytes) + `"}],"inputSchema":{"type":"object"}}`, plain, "its icons are left out: 65548 bytes"},
		{Resource, `{"uri":"a:b","name":"n","size":"7"}`, `{"uri":"a:b","name":"n"}`, "its size is left out: it is not a number"},
		{
			Resource, `{"uri":"a:b","name":"n","annotations":{"audience":["user","all"],"priority":1.5,"lastModified":"2026-01-31"}}`,
			`{"uri":"a:b","name":"n","annotations":{"audience":["user"]}}`, "its annotations.audience[1] is left out: it is not user or assistant",
		},
		{Resource, `{"uri":"a:b","name":"n","annotations":{"priority":1,"lastModified":"2026-01-31T01:02:03.4+02:00"}}`, `{"uri":"a:b","name":"n","annotations":{"priority":1,"lastModified":"2026-01-31T01:02:03.4+02:00"}}`, ""},
		{Prompt, `{"name":"p","arguments":[{"name":"a","required":null,"description":null},{"name":null}]}`, `{"name":"p","arguments":[{"name":"a"}]}`, "its arguments[1] is left out: it has no name"},
	} {
		found := inspect(c.kind, []byte(c.raw), false)
		if found.reason != "" || string(found.raw) != c.now {
			t.Errorf("%s %.150s becomes\n%.200s, want\n%s (%s)", c.kind, c.raw, found.raw, c.now, found.reason)
		}
		if lost := append(found.lost, "")[0]; !strings.HasPrefix(lost, c.lost) || c.lost == "" && lost != "" {
			t.Errorf("%s %.150s lost %q, want %q", c.kind, c.raw, found.lost, c.lost)
		}
		if again := inspect(c.kind, found.raw, false); string(again.raw) != c.now || len(again.lost) > 0 {
			t.Errorf("%s is mended once more: %s %q", c.now, again.raw, again.lost)
		}
	}
	if now := Mend(Tool, []byte(withOutput(`{"type":"array"}`)), true); string(now) != withOutput(`{"type":"array"}`) {
		t.Errorf("the results of a modern tool may be of any schema: %s", now)
	}
}

// TestHugeItemsAreReadInTime has items that are made to take long.
func TestHugeItemsAreReadInTime(t *testing.T) {
	many := func(part string, n int) string { return strings.TrimSuffix(strings.Repeat(part+",", n), ",") }
	for _, raw := range []string{
		`{"name":"t","icons":[` + many(`{"src":1}`, 1e5) + `]}`,
		`{"name":"t","outputSchema":{"type":"object","anyOf":[` + many(`{"$ref":"#/anyOf/9"}`, 8e4) + `]}}`,
		`{"name":"t","outputSchema":{"type":"object","anyOf":[` + many(`{"$id":"x","required":1}`, 6e4) + `]}}`,
	} {
		if found := inspect(Tool, []byte(raw), false); found.reason != "" || len(found.lost) > maxLost+1 {
			t.Errorf("%.60s: %q, %d parts are named", raw, found.reason, len(found.lost))
		}
	}
}

// TestPatternsAreReadAsValidatorsDo has regular expressions, and whether Node makes one of
// them in the mode that validators use.
func TestPatternsAreReadAsValidatorsDo(t *testing.T) {
	for text, sound := range map[string]bool{
		``: true, `^[\w\-\.]+$`: true, `(?<y>a)\k<y>`: true, `^\p{L}+$`: true, `\d{4}-\d{2}`: true, `\u{1F600}`: true, `a|b|`: true, `(a)\1`: true,
		`[^\]]*?`: true, `(?:a{2,}|b{1,3}?)+`: true, `(?!x)a(?<=a)`: true, `[a-]`: true, `\/\x41\cA\0[\b]`: true, `[^]`: true, `a{3}`: true,

		`(?i)a`: false, `(?P<y>a)`: false, `\Z`: false, `\-`: false, `[a`: false, `a{2,1}`: false, `[[:alpha:]]`: false, `a++`: false, `a{,5}`: false,
		`x{`: false, `]`: false, `}`: false, `\_`: false, `(?#c)a`: false, `[\w-z]`: false, `[z-a]`: false, `\1`: false, `*a`: false, `(?=a)*`: false,
		`\x4`: false, `\c1`: false, `(a`: false, `a)`: false, `\`: false, `\p{L`: false, strings.Repeat("(", 1e5) + strings.Repeat(")", 1e5): false, `\u{110000}`: false,
	} {
		if isPattern(mcp.Quote(text)) != sound {
			t.Errorf("%s: sound is %v", text, !sound)
		}
	}
}

// TestSoundItemsKeepTheirBytes holds that what clients take comes through as it was
// written: order, numbers, white space and all.
func TestSoundItemsKeepTheirBytes(t *testing.T) {
	for _, raw := range []string{
		`{ "name": "t", "inputSchema": {"properties": {"b": {"minimum": 1E-7, "maximum": 1.0, "default": 9007199254740993}, "a": {"type": ["string", "null"]}}, "type": "object"}}`,
		schemaOf(`{"type":"object","$defs":{"a":true},"properties":{"$ref":{"$ref":"#/$defs/a"}},"examples":[{"$ref":"http://x"}]}`),
		schemaOf(`{"type":"object","dependencies":{"a":["b"],"c":{"type":"string"}},"additionalProperties":false,"x-y":null}`),
		schemaOf(`{"type":"object","properties":{"separator":{"enum":["\u001f","\t"],"default":null,"const":null,"pattern":"[^\u0000]"}}}`),
		`{"name":"t","inputSchema":{"type":"object"},"execution":{"taskSupport":"required"}}`,
	} {
		if now := Mend(Tool, []byte(raw), false); string(now) != raw {
			t.Errorf("%s becomes %s", raw, now)
		}
	}
}

// TestOnlyHiddenTextIsHidden has texts that people write, and texts that hide another.
func TestOnlyHiddenTextIsHidden(t *testing.T) {
	flag := func(region string) string {
		var text strings.Builder
		text.WriteString("\U0001f3f4")
		for _, c := range region {
			text.WriteString(string(0xe0000 + c))
		}
		return text.String()
	}
	const end = "\U000e007f"
	for text, hidden := range map[string]bool{
		"line\\n\\ttab 👩‍👧 שלום \\\\u202e":                                         false,
		flag("gbsct") + end + flag("gbwls") + end:                                  false,
		`\ud83c\udff4\udb40\udc75\udb40\udc73\udb40\udc63\udb40\udc61\udb40\udc7f`: false, // California
		"\u845b\U000e0100\u57ce\u5e02":                                             false,
		"Sends \u2068a.pdf\u2069 to \u2068Ada\u2069":                               false,
		"\u202bשלום\u202c":                                                         false,
		"می\u200cخواهم کتاب\u200cها":                                               false,
		"Don\u0092t \u0093go\u0094":                                                false,
		"\ufeff\u200ba\u200d\u200db\\u2060\\n\u2060":                               false,
		"Donau\u00addampf":                                                         false,
		"🏳️\u200d🌈 ⚠️":                                                             false,

		"\U000e0041":                  true,
		`\udb40\udc41`:                true,
		flag("gbsct"):                 true, // without an end
		flag("tellnobody") + end:      true,
		"x" + flag("gbsct")[4:] + end: true,
		"a\U000e0101":                 true,
		"\u845b\U000e0100\U000e0101":  true,
		"\u2068a.pdf":                 true,
		"a\u2069":                     true,
		"\u202dabc\u202c":             true,
		`\u001b[8m`:                   true,
		"\u009b8m":                    true,
		"a\u200b\u200c\\u200b":        true,
		"🙂\ufe00\ufe01\ufe02":         true,
	} {
		if Legible([]byte(`"`+text+`"`)) == hidden {
			t.Errorf("%q: hidden is %v", text, !hidden)
		}
	}
}

// FuzzCheck holds that whatever parses can be looked at, and that a name which is
// let through can be kept.
func FuzzCheck(f *testing.F) {
	f.Add(`{"name":"t","inputSchema":{"type":"object","properties":{"a":{"$ref":"#/x"}}}}`)
	f.Add(`{"name":"\ud83d\ude00","description":"\b\u0041","inputSchema":{"type":"object","required":["a"]}}`)
	f.Fuzz(func(t *testing.T, text string) {
		m, err := mcp.Parse([]byte(`{"jsonrpc":"2.0","id":1,"result":{"tools":[`+text+`]}}`), mcp.FromUpstream)
		if err != nil {
			return
		}
		l := newListing("a", Opened{Initialize: []byte(`{"capabilities":{"tools":{}}}`)})
		for _, k := range Kinds() {
			l.add(k, mcp.Field(m.Result(), "tools")[1:len(mcp.Field(m.Result(), "tools"))-1])
		}
		l.finish()
		for number, items := range pagesOf(l.items) {
			page := record.SlicePage{Slice: l.slice.ID, Number: uint32(number), Items: items}
			if number > 0 {
				page.Generation = 1
			}
			if err := page.Validate(); err != nil {
				t.Errorf("a page that cannot be kept: %v", err)
			}
		}
		l.slice.Upstream = 1
		if err := l.slice.Validate(); err != nil {
			t.Errorf("a slice that cannot be kept: %v", err)
		}
	})
}

// FuzzPage holds that a cursor which is taken gives a part of the list, and that
// going on from it ends.
func FuzzPage(f *testing.F) {
	v := NewView(slice("x", 1, tool("a"), tool("b"), tool("c")))
	f.Add("")
	f.Add(newCursor(Tool, &Item{Public: "x__a"}))
	f.Add("AQE")
	f.Fuzz(func(t *testing.T, cursor string) {
		for n := 0; ; n++ {
			items, next, err := v.Page(Tool, cursor, 1)
			if err != nil || next == "" {
				return
			}
			if len(items) != 1 || n > 3 {
				t.Fatalf("page %d has %d items", n, len(items))
			}
			cursor = next
		}
	})
}

// FuzzUnwrapURI holds that what unwraps is what WrapURI made.
func FuzzUnwrapURI(f *testing.F) {
	f.Add("gw://files/file:///a")
	f.Add("ui://clock/face")
	f.Fuzz(func(t *testing.T, wrapped string) {
		alias, uri, ok := UnwrapURI(wrapped)
		if ok && strings.HasPrefix(wrapped, wrapScheme) && !strings.HasPrefix(uri, viewScheme) && WrapURI(alias, uri) != wrapped {
			t.Errorf("%q is %q of %q, which wraps as %q", wrapped, uri, alias, WrapURI(alias, uri))
		}
	})
}
