package cli

import (
	"slices"
	"testing"
)

func TestACommaSeparatesOnlyWholeSubjects(t *testing.T) {
	for text, want := range map[string][]string{
		"group:corp#a,group:corp#b, token/ci":          {"group:corp#a", "group:corp#b", "token/ci"},
		"group:corp#CN=Sales,OU=Groups,DC=corp,anyone": {"group:corp#CN=Sales,OU=Groups,DC=corp", "anyone"},
		`"group:corp#Sales, Europe",ann@example.org`:   {"group:corp#Sales, Europe", "ann@example.org"},
		"group:corp#sales, support":                    nil,
		"group:corp#a\ngroup:corp#b":                   nil,
		`"group:corp#a,b"`:                             {"group:corp#a,b"},
		`group:corp#CN=Doe\, John,OU=x`:                {`group:corp#CN=Doe\, John,OU=x`},
		"group:corp#a,b":                               nil,
		"group:corp#a,b,":                              nil,
	} {
		var got []string
		if err := (subjectsValue{&got}).Set(text); !slices.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("%s: got %q, %v", text, got, err)
		}
	}
}
