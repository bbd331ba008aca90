package rest

import "testing"

func TestAWholeNumberIsSentInDigitsWhereTheSchemaHasAnInteger(t *testing.T) {
	const item = `{"type":"object","properties":{"n":{"anyOf":[{"type":"integer"},{"type":"null"}]},"price":{"type":"number"}}}`
	s := shapeOf([]byte(`{"type":"object","properties":{"items":{"type":"array","items":`+item+`}}}`), integerDepth).onlyIntegers()
	for given, want := range map[string]string{
		"30.0": "30", "1e3": "1000", "1.50E+1": "15", "-0.0": "0", "9007199254740993.0": "9007199254740993",
		"30.5": "30.5", "1e999999": "1e999999", `"30.0"`: `"30.0"`, "null": "null",
	} {
		value := func(n string) string { return `{"items":[{"n":` + n + `,"price":2.0},{}],"other":1.0}` }
		if got := string(s.withDigits([]byte(value(given)))); got != value(want) {
			t.Errorf("%s: got %s", given, got)
		}
	}
}

func TestIntegersAreFoundInMapsAndAlternatives(t *testing.T) {
	const one, other = `{"type":"object","properties":{"n":{"type":"integer"}}}`, `{"type":"object","properties":{"price":{"type":"number"}}}`
	for _, schema := range []string{
		`{"oneOf":[` + other + `,` + one + `]}`,
		`{"type":"object","properties":{"price":{"type":"number"}},"additionalProperties":{"type":"integer"}}`,
	} {
		got := shapeOf([]byte(schema), integerDepth).onlyIntegers().withDigits([]byte(`{"n":3.0,"price":2.0}`))
		if string(got) != `{"n":3,"price":2.0}` {
			t.Errorf("%s: got %s", schema, got)
		}
	}
}
