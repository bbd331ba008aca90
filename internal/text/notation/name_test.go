package notation

import (
	"strings"
	"testing"
)

func TestOnlyTheEndsOfAProvidersNameAreEdges(t *testing.T) {
	for name, valid := range map[string]bool{
		"group:corp#Sales / Marketing":   true,
		"group:corp#Team: Ops":           true,
		"group:corp#Team #2":             true,
		"client:https://id.example#a  !": true,
		"group:corp#Sales ":              false,
		"group:corp# Sales":              false,
		"group:corp #Sales":              false,
		"group: corp#Sales":              false,
		"group:corp#a\u200bb":            false,
		"server/ crm":                    false,
		"! server/crm":                   false,
	} {
		if err := CheckName(name); (err == nil) != valid {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestOnlyNewNamesOfASpecAreChecked(t *testing.T) {
	stored := []byte(`{"who":["group:corp#a "]}`)
	if err := CheckNewNames([]byte(`{"who":["anyone","group:corp#a "],"description":"b "}`), stored); err != nil {
		t.Error(err)
	}
	err := CheckNewNames([]byte(`{"who":["group:corp#a ","group:corp#b "]}`), stored)
	if err == nil || !strings.Contains(err.Error(), "spec.who[1]") {
		t.Errorf("a new name: %v", err)
	}
}
