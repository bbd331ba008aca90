package record

import (
	"maps"
	"strings"
	"testing"
	"unicode/utf8"
)

func FuzzVariablesRetainTheirValues(f *testing.F) {
	for _, value := range []string{"plain", "", " padded ", "two\nlines\r", `"quoted"`, `"`, `{"a": "<b>"}`, "a=b"} {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		c := Credential{Variables: []string{"A", "B"}}
		got, err := c.Environment(VariableLine(value) + "\nlast")
		switch {
		case !utf8.ValidString(value):
		case strings.Contains(value, "\x00"):
			if err == nil {
				t.Errorf("accepted %q", value)
			}
		case !maps.Equal(got, map[string]string{"A": value, "B": "last"}):
			t.Errorf("%q became %q, %v", value, got, err)
		}
	})
}

func TestVariablesCannotControlTheLauncher(t *testing.T) {
	for names, want := range map[string]string{
		"TOKEN": "", "TOKEN node_options": "controls the launcher", "A A": "twice", "ghp_secret=x": "invalid variable name", "": "variables",
	} {
		err := (&Credential{Name: "db", Kind: CredentialVariables, Variables: strings.Fields(names), Secret: []byte("sealed")}).Validate()
		if (err == nil) != (want == "") || err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "ghp_")) {
			t.Errorf("%q: got %v, want %q", names, err, want)
		}
	}
}
