package record

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestListingValidation(t *testing.T) {
	for want, l := range map[string]Listing{
		"":                        {Server: "*", Description: strings.Repeat("語", MaxListingText), RequestURL: "https://desk.example/#/new"},
		"set either server or":    {Server: "crm", Document: "{}"},
		"is not the name of":      {Server: "crm/*", Description: "d"},
		"description: is missing": {Server: "crm"},
		"has 101 characters":      {Server: "crm", Description: strings.Repeat("x", 101)},
		"U+202E":                  {Document: "{}", Title: "a\u202eb"},
		"contact:":                {Document: "{}", Contact: "\x1b[2J"},
		"must be an HTTPS URL":    {Document: "{}", RequestURL: "javascript:alert(1)"},
		"on a public listing":     {Document: "{}", Public: true, VisibleTo: []string{"group:corp#hr"}},
		"status:":                 {Document: "{}", Status: "gone"},
		"must be a JSON object":   {Document: "[]"},
		"65536":                   {Document: ServerDocument("{" + strings.Repeat(" ", MaxServerDocument) + "}")},
	} {
		if err := l.Validate(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAListingNarrowsIfAnyoneLosesIt(t *testing.T) {
	widening := []Listing{{VisibleTo: []string{"a"}, Status: ListingDeleted}, {VisibleTo: []string{"a"}}, {VisibleTo: []string{"b", "a"}}, {}, {Public: true}}
	for i, later := range widening {
		for j, earlier := range widening {
			if got := later.Narrows(&earlier); got != (i < j) {
				t.Errorf("from %+v to %+v: %t", earlier, later, got)
			}
		}
	}
}

func FuzzServerDocumentIsCanonical(f *testing.F) {
	f.Add([]byte(`{"version": "1", "name": "a/<b>", "_meta": {"n": 12345678901234567890}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var first, second ServerDocument
		if json.Unmarshal(text, &first) != nil {
			return
		}
		exported, err := json.MarshalIndent(first, "", "  ")
		if err != nil || json.Unmarshal(exported, &second) != nil || first != second {
			t.Errorf("%s became %s: %v", first, second, err)
		}
	})
}
