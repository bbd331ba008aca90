package toolschema

import (
	"encoding/json"
	"strings"
	"testing"
)

// How servers say in a schema what a text, a number or a choice is.
const schemaForms = `{"type":"object","$defs":{"Zip":{"type":"string"},"Deep/er":{"$ref":"#/$defs/Zip"},"Loop":{"anyOf":[{"$ref":"#/$defs/Loop"},{"$ref":"#/$defs/Loop"}]}},
"definitions":{"Mode":{"enum":["a","b"]}},"properties":{
	"plain":{"type":"string"},"optional":{"anyOf":[{"type":"string"},{"type":"null"}]},"listed":{"type":["string","null"]},"referred":{"$ref":"#/$defs/Zip"},
	"deeper":{"$ref":"#/$defs/Deep~1er"},"joined":{"allOf":[{"$ref":"#/$defs/Zip"},{"description":"x"}]},"chosen":{"enum":["1.10","1.20"]},"only":{"const":"7"},"either":{"oneOf":[{"type":"integer"},{"type":"string"}]},
	"count":{"anyOf":[{"type":"integer"},{"type":"null"}]},"level":{"enum":[1,2,3]},"auto":{"anyOf":[{"const":"auto"},{"type":"number"}]},
	"flag":{"type":["boolean","null"]},"tags":{"anyOf":[{"type":"array","items":{"type":"string"}},{"type":"null"}]},"mode":{"$ref":"#/definitions/Mode"},
	"short":{"maxLength":5},"silent":{},"open":true,"perhaps":{"anyOf":[{},{"type":"null"}]},"whole":{"type":"integer"},"object":{"type":"object"},"loop":{"$ref":"#/$defs/Loop"}}}`

func TestValuesFollowTheSchema(t *testing.T) {
	schema := New([]byte(schemaForms))
	for _, c := range [][3]string{
		{"plain", "12345", `"12345"`},
		{"optional", "12345", `"12345"`},
		{"optional", "null", `"null"`},
		{"listed", "true", `"true"`},
		{"referred", "0", `"0"`},
		{"deeper", "1", `"1"`},
		{"joined", "1", `"1"`},
		{"chosen", "1.10", `"1.10"`},
		{"only", "7", `"7"`},
		{"either", "5", `"5"`},
		{"short", "12", `"12"`},
		{"mode", "b", `"b"`},
		{"count", "3", `3`},
		{"count", "null", `null`},
		{"level", "2", `2`},
		{"auto", "auto", `"auto"`},
		{"auto", "0.5", `0.5`},
		{"whole", "12345678901234567890", `12345678901234567890`},
		{"flag", "yes", `true`},
		{"flag", "FALSE", `false`},
		{"tags", `["a"]`, `["a"]`},
		{"object", ` {"a":1} `, `{"a":1}`},
		{"silent", "3", `3`},
		{"silent", "x", `"x"`},
		{"open", "3", `3`},
		{"perhaps", "3", `3`},
		{"loop", "x", `"x"`},
		{"plain", "", `""`},
		{"plain", " a\tb\r\n", `" a\tb\r\n"`},
	} {
		of, known := schema.Property(c[0])
		if got, err := of.value(c[1]); err != nil || string(got) != c[2] || !known {
			t.Errorf("%s=%s is %s, %v, want %s", c[0], c[1], got, err, c[2])
		}
	}
	for _, c := range [][3]string{
		{"chosen", "1.3", "one of 1.10, 1.20"}, {"whole", "3.5", "integer"}, {"whole", "", "integer"}, {"level", "9", "one of 1, 2, 3"}, {"tags", "a", "array of string or null"}, {"object", "[1]", "object"},
	} {
		of, _ := schema.Property(c[0])
		if got, err := of.value(c[1]); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%s=%s is %s, %v, want an error with %q", c[0], c[1], got, err, c[2])
		}
	}
}

// What tools show prints must be a call that works.
func TestExamplesFitTheirSchema(t *testing.T) {
	for schema, want := range map[string]string{
		`{}`: "",
		`{"properties":{"a":{"type":"number"},"b":{"type":"number"}},"required":["a","b"]}`:                  " a=1 b=1",
		`{"properties":{"a":{"type":"string","format":"date"}},"required":["a"]}`:                            " a=2026-01-31",
		`{"properties":{"url":{"type":"string"},"n":{}},"required":["url"]}`:                                 " url=https://example.com/",
		`{"properties":{"a":{"type":"string","pattern":"^[A-Z]{3}-\\d{2}(x|y)?$"}},"required":["a"]}`:        " a=AAA-11",
		`{"properties":{"a":{"type":"integer","minimum":10,"multipleOf":4}},"required":["a"]}`:               " a=12",
		`{"properties":{"a":{"type":"number","exclusiveMinimum":0,"exclusiveMaximum":1}},"required":["a"]}`:  " a=0.5",
		`{"properties":{"a":{"type":"integer","maximum":-2}},"required":["a"]}`:                              " a=-2",
		`{"properties":{"a":{"anyOf":[{"type":"null"},{"type":"string"}],"default":null}},"required":["a"]}`: " a=text",
		`{"properties":{"a":{"enum":["@x","b c"]}},"required":["a"]}`:                                        ` 'a:="@x"'`,
		`{"properties":{"a":{"type":"string","default":"b c"}},"required":["a"]}`:                            ` 'a=b c'`,
		`{"properties":{"e":{"type":"array","items":{"$ref":"#/$defs/E"}}},"required":["e"],"$defs":{"E":{"type":"object","properties":{"old":{"type":"string"},"new":{"type":"string"},"x":{}},"required":["old","new"]}}}`: ` 'e=[{"old":"text","new":"text"}]'`,
		`{"properties":{"t":{"$ref":"#/$defs/T"}},"required":["t"],"$defs":{"T":{"type":"object","properties":{"kids":{"type":"array","items":{"$ref":"#/$defs/T"}}},"required":["kids"]}}}`:                                 ` 't={"kids":[]}'`,
		`{"properties":{"a=b":{"type":"string"}},"required":["a=b"]}`:                                    ` --json '{"a=b":"text"}'`,
		`{"properties":{"a":{"type":"string","minLength":6}},"required":["a"]}`:                          " a=textxx",
		`{"properties":{"a":{"type":"array","minItems":2,"items":{"enum":["x","y"]}}},"required":["a"]}`: ` 'a=["x","y"]'`,
	} {
		if got := strings.TrimPrefix(ExampleCall("x__y", New([]byte(schema))), "mcpraft tools call x__y"); got != want {
			t.Errorf("%s: %s, want %s", schema, got, want)
		}
	}
	forms := New([]byte(schemaForms))
	for _, p := range forms.Properties() {
		if value := p.example(p.Name, 0); !json.Valid(value) || !p.Accepts(value) {
			t.Errorf("%s has the example %s", p.Name, value)
		}
	}
}
