package detect

import (
	"encoding/json"
	"os"
	"testing"
)

// TestPresidioDataset measures the detectors for personal data. To run it, set
// MCPRAFT_PRESIDIO_DATASET to the path of data/synth_dataset_v2.json from
// github.com/microsoft/presidio-research. A match counts only if its range is exact.
func TestPresidioDataset(t *testing.T) {
	path := os.Getenv("MCPRAFT_PRESIDIO_DATASET")
	if path == "" {
		t.Skip("MCPRAFT_PRESIDIO_DATASET is not set")
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var samples []struct {
		Text  string `json:"full_text"`
		Spans []struct {
			Type  string `json:"entity_type"`
			Start int    `json:"start_position"` // in characters
			End   int    `json:"end_position"`
		} `json:"spans"`
	}
	if err := json.Unmarshal(data, &samples); err != nil {
		t.Fatal(err)
	}
	for name, entity := range map[string]string{Card: "CREDIT_CARD", IBAN: "IBAN_CODE", Email: "EMAIL_ADDRESS", SSN: "US_SSN"} {
		set := newSet(t, []string{name})
		var labeled, found, correct float64
		for _, sample := range samples {
			want := map[Span]bool{}
			runes := []rune(sample.Text)
			for _, span := range sample.Spans {
				if span.Type == entity {
					want[Span{len(string(runes[:span.Start])), len(string(runes[:span.End])), name}] = true
					labeled++
				}
			}
			spans, err := set.Scan().Find([]byte(sample.Text))
			if err != nil {
				t.Fatal(err)
			}
			for _, span := range spans {
				if found++; want[span] {
					correct++
					delete(want, span)
				} else {
					t.Logf("%s: false match %q", name, sample.Text[span.Start:span.End])
				}
			}
			for span := range want {
				t.Logf("%s: missed %q", name, sample.Text[span.Start:span.End])
			}
		}
		t.Logf("%s: %v labeled, %v found, %v correct", name, labeled, found, correct)
		if labeled == 0 || correct < 0.98*max(labeled, found) {
			t.Errorf("%s: recall or precision is below 0.98", name)
		}
	}
}
