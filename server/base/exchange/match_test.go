package exchange

import (
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestMatchHasThreeResults(t *testing.T) {
	ann := record.Principal{Issuer: "corp", Subject: "ann"}
	address := []record.Hash{record.AddressOf("corp", "ann@example.org")}
	known := Caller{Principal: ann, Method: methodJWT, ClientID: "editor", Groups: []string{"sales"}, Email: "ann@example.org", Addresses: address}
	uncertain := Caller{Principal: ann, Method: methodJWT, Groups: []string{"sales"}, GroupsUnknown: true, Unverified: address, OpenIssuer: true}
	token := Caller{Principal: record.Principal{Issuer: record.TokenIssuer, Subject: "ci"}, Method: "token", ClientID: "editor", Inherited: []Caller{known}}
	for text, want := range map[string][3]Match{
		"anyone":                     {Yes, Unknown, Yes},
		"issuer:corp":                {Yes, Yes, Unknown},
		"user:corp#ann":              {Yes, Yes, Unknown},
		"user:mcpraft#ci":            {No, No, Yes},
		"group:corp#sales":           {Yes, Yes, Unknown},
		"group:corp#hr":              {No, Unknown, No},
		"group:other#hr":             {No, No, No},
		"email:corp#ann@example.org": {Yes, Unknown, Unknown},
		"email:corp#bob@example.org": {No, No, No},
		"client:mcpraft#editor":      {No, No, No},
	} {
		s, _ := record.ParseSubject(text)
		for i, c := range []Caller{known, uncertain, token} {
			got := c.Match(s)
			if got != want[i] || slices.Contains(slices.Collect(c.Subjects()), s) != (got == Yes) || (c.Doubt(s) != "") != (got == Unknown) {
				t.Errorf("caller %d, %s: result %d, want %d; doubt %q", i, text, got, want[i], c.Doubt(s))
			}
		}
	}
}

func TestKeyCoversEveryFactThatRulesMatch(t *testing.T) {
	seen := make(map[CallerKey]bool)
	for i, c := range []Caller{{}, {GroupsUnknown: true}, {OpenIssuer: true}, {Unverified: []record.Hash{{1}}}, {Inherited: []Caller{{}}}, {Inherited: []Caller{{GroupsUnknown: true}}}} {
		if seen[c.Key()] {
			t.Errorf("caller %d has the key of another caller", i)
		}
		seen[c.Key()] = true
	}
}
