package cli

import "testing"

func TestColumnsAcceptTheHeadersOfEarlierReleases(t *testing.T) {
	header := []string{"NAME", "AS OF", "REJECTED", "RESOURCE", "ROLES"}
	for name, want := range map[string]int{"state of": 1, "as of": 1, "refused": 2, "on": 3, "MAY": 4} {
		if got, err := column(header, name); err != nil || got != want {
			t.Errorf("column(%q) = %d, %v, want %d", name, got, err, want)
		}
	}
	if _, err := column(header, ""); err == nil {
		t.Error("an empty name selects a column")
	}
}
