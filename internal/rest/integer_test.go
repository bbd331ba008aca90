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
