package catalog

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

func TestEffectiveTool(t *testing.T) {
	const owner = `{"inputSchema":{"properties":{"owner":{"type":"string"},"q":{}},"required":["owner","q"]}}`
	const fix = `{"tools":["*"],"set":{"owner":"acme"}}`
	for _, test := range []struct{ name, rules, raw, want string }{
		{"fixed", fix, owner, `{"inputSchema":{"properties":{"q":{}},"required":["q"]}}`},
		{"same value twice", fix + "," + fix, owner, `{"inputSchema":{"properties":{"q":{}},"required":["q"]}}`},
		{"exception", `{"tools":["*"],"except":["get.*"],"set":{"owner":1}}`, owner, owner},
		{"sanitized exception", `{"tools":["*"],"except":["get_*"],"set":{"x":1}}`, owner, "it has no argument x"},
		{"sanitized pattern", `{"tools":["get_*"],"set":{"x":1}}`, owner, "it has no argument x"},
		{"unlisted", fix, "", "the gateway has not listed it"},
		{"two values", fix + `,{"tools":["get.issue"],"set":{"owner":"other"}}`, owner, "two overrides give its argument owner different values"},
		{"type", `{"tools":["*"],"set":{"owner":1}}`, owner, "its argument owner does not accept the value 1"},
		{"enum", fix, `{"inputSchema":{"properties":{"owner":{"enum":["a"]}}}}`, `its argument owner does not accept the value "acme"`},
		{"alternatives", fix, `{"inputSchema":{"properties":{"owner":{"anyOf":[{"type":"null"},{"type":["string"]}]}}}}`, `{"inputSchema":{"properties":{}}}`},
		{"fraction", `{"tools":["*"],"set":{"n":1.5}}`, `{"inputSchema":{"properties":{"n":{"type":"integer"}}}}`, "its argument n does not accept the value 1.5"},
		{
			"reference", fix, `{"inputSchema":{"properties":{"owner":{},"to":{"$ref":"#/properties/owner"}},"anyOf":[{"required":["owner"]}]}}`,
			`{"inputSchema":{"properties":{"to":{"$ref":"#/$defs/fixed-owner"}},"anyOf":[{"required":[]}],"$defs":{"fixed-owner":{}}}}`,
		},
		{"read-only", `{"tools":["get.issue"],"hint":"read_only"}`, `{}`, `{"annotations":{"readOnlyHint":true,"destructiveHint":false}}`},
		{"read-only is exact", `{"tools":["get_issue"],"hint":"read_only"}`, `{}`, `{}`},
		{
			"destructive wins", `{"tools":["*"],"hint":"destructive"},{"tools":["get.issue"],"hint":"read_only"}`, `{"annotations":{"title":"T"}}`,
			`{"annotations":{"title":"T","readOnlyHint":false,"destructiveHint":true}}`,
		},
	} {
		var rules []record.ToolOverride
		if err := json.Unmarshal([]byte("["+test.rules+"]"), &rules); err != nil {
			t.Fatal(err)
		}
		var raw []byte
		if test.raw != "" {
			raw = []byte(test.raw)
		}
		e := EffectiveTool(rules, "get.issue", raw)
		if e.Withheld != test.want && (e.Withheld != "" || string(e.JSON) != test.want) || string(raw) != test.raw {
			t.Errorf("%s: got %s, withheld %q, want %s", test.name, e.JSON, e.Withheld, test.want)
		}
	}
}

func TestFixedArgumentsRejectEveryOtherValue(t *testing.T) {
	fixed := FixedArguments{"ownerId": `"acme"`, "n": "9007199254740993"}
	const values = `"n":9007199254740993,"ownerId":"acme"}`
	for arguments, conflicts := range map[string]bool{
		``: false, `null`: false, `{}`: false, `{"ownerId":"\u0061cme"}`: false, `{"owner_id":"acme"}`: false, `{"n":9007199254740993}`: false,
		`{"ownerId":"other"}`: true, `{"ownerId":null}`: true, `{"OWNERID":"other"}`: true, `{"\u006fwnerId":"other"}`: true,
		`{"owner_id":"other"}`: true, `{"ownerId[ne]":"acme"}`: true, `{"n":9007199254740992}`: true, `["other"]`: true, `"{}"`: true,
		`{"` + strings.Repeat("0.", 200) + `":1}`: true,
	} {
		if got, conflict := fixed.Insert([]byte(arguments)); string(got) != "{"+values || (conflict != nil) != conflicts {
			t.Errorf("%s: got %s, %v", arguments, got, conflict)
		}
	}
	if got, conflict := fixed.Insert([]byte(`{ "q" : {"a":[1]} }`)); conflict != nil || string(strictjson.Compact(got)) != `{"q":{"a":[1]},`+values {
		t.Errorf("with another argument: got %s, %v", got, conflict)
	}
}
