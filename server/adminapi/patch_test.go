package adminapi

import (
	"encoding/json"
	"testing"
)

func TestChangesHaveOnlyTheFieldsThatDiffer(t *testing.T) {
	for _, test := range []struct{ before, after, want string }{
		{`{"a":1}`, `{"a":1}`, `{}`},
		{`{"a":1,"b":2}`, `{"b":3}`, `{"a":null,"b":3}`},
		{`{"m":{"x":"1","y":"2"}}`, `{"m":{"y":"2","z":"3"}}`, `{"m":{"x":null,"z":"3"}}`},
		{`{"l":[1,2]}`, `{"l":[{"value":null}]}`, `{"l":[{"value":null}]}`},
		{`{"n":1}`, `{"n":12345678901234567890}`, `{"n":12345678901234567890}`},
	} {
		patch, err := Changes(json.RawMessage(test.before), json.RawMessage(test.after))
		if err != nil || string(patch) != test.want {
			t.Errorf("the changes from %s to %s are %s, %v; want %s", test.before, test.after, patch, err, test.want)
		}
		merged, err := patch.Apply([]byte(test.before))
		if err != nil || string(merged) != test.after {
			t.Errorf("%s with %s is %s, %v; want %s", test.before, patch, merged, err, test.after)
		}
	}
}

func FuzzMergePatchIsIdempotent(f *testing.F) {
	f.Add(`{"a":{"b":1},"c":[null]}`, `{"a":{"b":null,"d":{"e":null}},"c":2}`)
	f.Fuzz(func(t *testing.T, document, patch string) {
		if !json.Valid([]byte(document)) || !json.Valid([]byte(patch)) {
			return
		}
		once, err := MergePatch(patch).Apply([]byte(document))
		if err != nil {
			t.Fatal(err)
		}
		twice, err := MergePatch(patch).Apply(once)
		if err != nil || string(twice) != string(once) {
			t.Errorf("the patch gives %s and then %s, %v", once, twice, err)
		}
	})
}
