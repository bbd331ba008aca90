package rest

import "testing"

func TestAJSONBodyCannotRepeatAConstant(t *testing.T) {
	tool, err := Compile(Operation{Name: "add", Request: "POST /notes", Arguments: map[string]Argument{
		"tenant": {In: InQuery, Value: []byte(`"a"`)},
		"body":   {In: InBody},
	}})
	if err != nil {
		t.Fatal(err)
	}
	for arguments, valid := range map[string]bool{`{"body":{"text":"b"}}`: true, `{"body":{"Tenant":"b"}}`: false} {
		if _, err := tool.Request([]byte(arguments), Reserved{}); (err == nil) != valid {
			t.Errorf("%s: got the error %v", arguments, err)
		}
	}
}
