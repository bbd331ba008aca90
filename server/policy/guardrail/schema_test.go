package guardrail

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A schemaGenerator expands the placeholders in random templates: % is a schema, and V a value.
type schemaGenerator struct{ *rand.Rand }

var (
	leafKeywords = []string{
		`"type":"string"`, `"type":"object"`, `"pattern":"^a"`, `"maxLength":14`, `"minLength":2`, `"const":V`, `"enum":[V,V]`,
		`"uniqueItems":true`, `"required":["a"]`, `"unevaluatedProperties":false`, `"unevaluatedItems":false`, `"dependentRequired":{"a":["b"]}`,
	}
	nestedKeywords = []string{
		`"not":%`, `"oneOf":[%,%]`, `"anyOf":[%,%]`, `"allOf":[%,%]`, `"if":%,"then":%,"else":%`, `"contains":%,"maxContains":1`, `"items":%`,
		`"prefixItems":[%]`, `"properties":{"a":%}`, `"additionalProperties":%`, `"dependentSchemas":{"a":%}`, `"propertyNames":%`,
		`"unevaluatedProperties":%`, `"unevaluatedItems":%`,
	}
	references   = []string{`#/$defs/a`, `#/$defs/a`, `#/$defs/b~1c`, `#/$defs/a/oneOf/0`, `#/$defs/a/not`, `#/$defs/a/then`}
	leafValues   = []string{`"ann@a.example"`, `"bob@a.example"`, `"a"`, `"b"`, `"abc"`, `1`}
	nestedValues = []string{`[V]`, `[V,V]`, `{"a":V}`, `{"a":V,"b":V}`}
)

func (g schemaGenerator) pick(list []string) string { return list[g.IntN(len(list))] }

func (g schemaGenerator) value(depth int) string {
	if depth == 0 || g.IntN(2) == 0 {
		return g.pick(leafValues)
	}
	return expand(g.pick(nestedValues), "V", func() string { return g.value(depth - 1) })
}

func (g schemaGenerator) schema(depth int, refers bool) string {
	schema := []byte("{}")
	for range 1 + g.IntN(2) {
		keywords := expand(g.pick(leafKeywords), "V", func() string { return g.value(1) })
		if depth > 0 && g.IntN(4) > 0 {
			keywords = expand(g.pick(nestedKeywords), "%", func() string { return g.schema(depth-1, refers) })
		} else if refers && g.IntN(3) == 0 {
			keywords = `"$ref":"` + g.pick(references) + `"`
		}
		var members map[string]json.RawMessage
		_ = json.Unmarshal([]byte("{"+keywords+"}"), &members)
		for name, value := range members {
			schema = mcp.WithField(schema, value, name)
		}
	}
	return string(schema)
}

func expand(template, placeholder string, f func() string) string {
	parts := strings.Split(template, placeholder)
	for i := 1; i < len(parts); i++ {
		parts[i] = f() + parts[i]
	}
	return strings.Join(parts, "")
}

func validator(text []byte) (func(value []byte) error, error) {
	var schema jsonschema.Schema
	if err := json.Unmarshal(text, &schema); err != nil {
		return nil, err
	}
	resolved, err := schema.Resolve(nil)
	return func(text []byte) error {
		var value any
		if err := json.Unmarshal(text, &value); err != nil {
			return err
		}
		return resolved.Validate(value)
	}, err
}

func TestRelaxedSchemaAcceptsEveryValidResult(t *testing.T) {
	g, s := schemaGenerator{rand.New(rand.NewPCG(1, 2))}, newSchemas(setOf(t, `{"detect":["email"],"action":"redact"}`), nil)
	checked, rounds := 0, 4000
	if testing.Short() {
		rounds = 400
	}
	for range rounds {
		definitions := fmt.Sprintf(`{"a":%s,"b/c":%s}`, g.schema(2, false), g.schema(1, false))
		schema := mcp.WithField([]byte(g.schema(3, true)), []byte(definitions), "$defs")
		original, err := validator(schema)
		relaxedText := s.relax(schema)
		if err != nil || relaxedText == nil || !resolves(schema, schema) {
			continue
		}
		relaxed, err := validator(relaxedText)
		if err != nil {
			t.Fatalf("%s became %s: %v", schema, relaxedText, err)
		}
		for range 12 {
			value := []byte(g.value(2))
			if original(value) != nil {
				continue
			}
			checked++
			redactor := scanner{scan: s.rules[0].detectors.Scan(), rewrite: true}
			redacted, _ := redactor.run(value, inData)
			if relaxed(value) != nil || relaxed(redacted) != nil {
				t.Fatalf("%s became %s, which rejects %s or %s", schema, relaxedText, value, redacted)
			}
		}
	}
	if checked < rounds*5/2 {
		t.Errorf("only %d values were valid", checked)
	}
}

func TestSchemaIsOmittedOnlyIfAReferenceCannotBeFollowed(t *testing.T) {
	const plain = `{"oneOf":[{"$ref":"#/$defs/a%20b"},{"items":{"$ref":"#"}}],"not":{"$ref":"#/oneOf/1"},"unevaluatedItems":false,"$defs":{"a b":{"type":"integer"}}}`
	s := newSchemas(setOf(t, `{"detect":["email","card"],"action":"redact"}`), nil)
	for schema, want := range map[string]string{
		plain: plain,
		`{"oneOf":[{"$ref":"#/$defs/a"},{"type":"null"}],"$defs":{"a":{"pattern":"a"}}}`: `{"$defs":{"a":{}},"anyOf":[{"$ref":"#/$defs/a"},{"type":"null"}]}`,
		`{"properties":{"card":{"const":"4131034282458809939"}}}`:                        `{"properties":{"card":{}}}`,
		`{"$ref":"#/components/a","components":{"a":{"pattern":"a"}}}`:                   "",
		`{"items":{"$ref":"#/oneOf/0"},"oneOf":[{"pattern":"a"}]}`:                       "",
		`{"$ref":"https://a.example/schema"}`:                                            "",
		`{"items":{"$dynamicRef":"#a"}}`:                                                 "",
		`{"items":{"$id":"a","items":{"$ref":"#/items"}}}`:                               "",
	} {
		if got := mcp.Field(s.Relax("crm", "get", "", []byte(`{"name":"get","outputSchema":`+schema+`}`)), "outputSchema"); string(got) != want {
			t.Errorf("%s became %s", schema, got)
		}
	}
}

func TestOnlyAToolWithAnOutputSchemaIsMatchedAgainstGuardrails(t *testing.T) {
	schemas, lookups := newSchemas(setOf(t, `{"detect":["email"],"action":"redact"}`), nil), 0
	schemas.listed = func(_, name string) string {
		lookups++
		return name
	}
	if schemas.Relax("crm", "get.item", "", []byte(`{"name":"get.item"}`)); lookups != 0 {
		t.Error("a tool without an output schema was matched")
	}
	if got := schemas.Relax("crm", "get", "", []byte(`{"outputSch\u0065ma":{"type":"string","format":"email"}}`)); strings.Contains(string(got), "email") {
		t.Errorf("an escaped name was not found: %s", got)
	}
}
