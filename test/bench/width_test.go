package main

import (
	"regexp"
	"slices"
	"testing"
	"time"
)

func TestWidthRowsHaveDistinctNames(t *testing.T) {
	seen := make(map[string]bool)
	for _, s := range widthSections() {
		for _, r := range slices.Concat(s.changes, s.repeats) {
			if seen[r.name()] {
				t.Errorf("two rows are named %q", r.name())
			}
			seen[r.name()] = true
		}
	}
}

func TestASelectedWidthRowBringsItsChanges(t *testing.T) {
	list := selectedSections(widthSections(), regexp.MustCompile("Cache hit"))
	if len(list) != 2 || len(list[0].repeats) != 0 || len(list[1].changes) != 2 || len(list[1].repeats) != 1 {
		t.Errorf("selected %+v", list)
	}
}

func TestExcessGrowthIsBold(t *testing.T) {
	for needs, want := range map[growth]string{constant: "| a | b | 1.00 | 9.00 | **9.0** | 1 |", linear: "| a | b | 1.00 | 9.00 | 9.0 | 10 |"} {
		if got := (&widthRow{"a", "b", needs, nil}).line(time.Millisecond, 9*time.Millisecond); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
