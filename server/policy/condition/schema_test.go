package condition

import (
	"strings"
	"testing"
)

var schemaParts = strings.NewReplacer("INT", `{"type":"integer"}`, "TEXT", `{"type":"string"}`, "PAIR", `"properties":{"a":{"type":"integer"},"b":{"type":"integer"}}`)

// outcomeUnder evaluates a condition on the argument v, which has the given schema.
func outcomeUnder(schema, when, value string) string {
	tool := schemaParts.Replace(`{"inputSchema":{"$id":"urn:tool","$defs":{"p":{"$anchor":"pair",PAIR},"q":{"$id":"pair.json",PAIR}},"properties":{"v":` + schema + `}}}`)
	return outcome(when, Request{Args: []byte(`{"v":` + value + `}`), Tool: []byte(tool)})
}

func TestEveryKeywordThatDeclaresATypeApplies(t *testing.T) {
	for _, c := range []struct {
		when, valid, mistyped string
		schemas               []string
	}{
		{"args.v.a == args.v.b", `{"a":7,"b":8}`, `{"a":"7","b":"07","iban":"x"}`, []string{
			`{PAIR}`,
			`{"allOf":[{PAIR},{"required":["a"]}]}`,
			`{"anyOf":[{"type":"object",PAIR},{"type":"object","properties":{"iban":TEXT},"required":["iban"]}]}`,
			`{"oneOf":[{"additionalProperties":true},{PAIR}]}`,
			`{"anyOf":[{PAIR},true,{"$ref":"other.json"}]}`,
			`{"additionalProperties":{"anyOf":[INT,{}]}}`,
			`{"additionalProperties":{"enum":[7,8]}}`,
			`{"additionalProperties":{"oneOf":[{"const":7},{"const":8}]}}`,
			`{"patternProperties":{"^[ab]$":INT,"^i":TEXT}}`,
			`{"patternProperties":{"^i":TEXT},"additionalProperties":INT}`,
			`{"patternProperties":{"^(?!i)":INT}}`,
			`{"properties":{"a":{},"b":{}},"patternProperties":{"":INT}}`,
			`{"unevaluatedProperties":INT}`,
			`{"if":{"required":["a"]},"then":{PAIR}}`,
			`{"if":{"required":["c"]},"else":{PAIR}}`,
			`{"dependentSchemas":{"a":{PAIR}}}`,
			`{"dependencies":{"b":["a"],"a":{PAIR}}}`,
			`{"$ref":"#pair"}`, `{"$dynamicRef":"#pair"}`, `{"$ref":"pair.json"}`, `{"$ref":"urn:tool#/$defs/p"}`,
		}},
		{"args.v[1] == args.v[2]", `["x",7,8]`, `["x","7","07"]`, []string{
			`{"items":INT}`,
			`{"type":"array","prefixItems":[TEXT,INT,INT]}`,
			`{"prefixItems":[TEXT],"items":INT}`,
			`{"items":[TEXT,INT,INT]}`,
			`{"items":[TEXT],"additionalItems":INT}`,
			`{"allOf":[{"prefixItems":[TEXT]}],"unevaluatedItems":INT}`,
			`{"anyOf":[{"prefixItems":[TEXT,INT,INT]},{"type":"array"}]}`,
		}},
	} {
		for _, schema := range c.schemas {
			if got := outcomeUnder(schema, c.when, c.valid); got != "false" {
				t.Errorf("%s with %s: got %s", schema, c.valid, got)
			}
			if got := outcomeUnder(schema, c.when, c.mistyped); !strings.HasSuffix(got, "must be a number") {
				t.Errorf("%s with %s: got %s", schema, c.mistyped, got)
			}
		}
	}
}

func TestOnlyConvertibleValuesContradictAnOpenType(t *testing.T) {
	for _, c := range []struct {
		schema             string
		accepted, rejected []string
	}{
		{`{"anyOf":[{PAIR},{}]}`, []string{`"DE89"`, `"info"`, `{}`, `null`}, []string{`" +7"`, `"0x7"`, `".7e1"`, `""`, `"\u0667"`, `"-Infinity"`, `true`, `7.5`, `["07"]`}},
		{`{"anyOf":[{"properties":{"a":{"type":"boolean"}}},{}]}`, []string{`true`, `[]`}, []string{`"yes"`, `1`}},
		{`{"anyOf":[{PAIR},{"properties":{"a":TEXT}},{}]}`, []string{`"07"`, `7`}, []string{`true`}},
		{`{"properties":{"a":{"anyOf":[{},{"type":"null"}]}}}`, []string{`"07"`, `7.5`, `true`, `"[]"`}, nil},
		{`{"properties":{"a":{"description":"any value"}}}`, []string{`"null"`, `7.5`, `"{}"`}, nil},
		{`{"patternProperties":{"^a":TEXT,"^b":INT},"additionalProperties":INT}`, []string{`"07"`}, []string{`7`}},
		{`{"allOf":[{"properties":{"a":TEXT}}],"unevaluatedProperties":INT}`, []string{`"07"`}, []string{`7`}},
	} {
		for i, value := range append(c.accepted, c.rejected...) {
			if got := outcomeUnder(c.schema, "args.v.a == args.v.a", `{"b":1,"a":`+value+`}`); (got == "true") != (i < len(c.accepted)) {
				t.Errorf("%s with %s: got %s", c.schema, value, got)
			}
		}
	}
}
