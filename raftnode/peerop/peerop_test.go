package peerop

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	operationRow = regexp.MustCompile(`(?m)^\| (\d+) \| [a-z ]+: .+ \| (?:yes )?\|$`)
	classRow     = regexp.MustCompile(`(?m)^\| ([A-Z][a-z]+) \| (\d[\d, to]*) \| .+ \|$`)
	classNames   = map[string]Class{"Control": control, "Forwarded": forwarded, "Updates": updates, "Transfers": transfers, "Ends": ends}
)

func TestPeerPageListsTheTable(t *testing.T) {
	page, err := os.ReadFile("../../docs/format/peer.md")
	if err != nil {
		t.Fatal(err)
	}
	number := func(text string) uint16 {
		n, err := strconv.ParseUint(text, 10, 16)
		if err != nil {
			t.Fatal(err)
		}
		return uint16(n)
	}
	documented := make(map[uint16]Class)
	for _, m := range operationRow.FindAllStringSubmatch(string(page), -1) {
		if _, twice := documented[number(m[1])]; twice {
			t.Errorf("the page lists operation %s twice", m[1])
		}
		documented[number(m[1])] = shared
	}
	for _, n := range slices.Sorted(maps.Keys(classes)) {
		if _, ok := documented[n]; !ok {
			t.Errorf("the page does not describe operation %d", n)
		}
	}
	for _, m := range classRow.FindAllStringSubmatch(string(page), -1) {
		for span := range strings.SplitSeq(m[2], ", ") {
			ends := strings.Split(span, " to ")
			for n := number(ends[0]); n <= number(ends[len(ends)-1]); n++ {
				documented[n] = classNames[m[1]]
			}
		}
	}
	for n, want := range documented {
		if got, ok := classes[n]; !ok {
			t.Errorf("the table lacks operation %d of the page", n)
		} else if got != want {
			t.Errorf("operation %d has class %d in the table, and %d on the page", n, got, want)
		}
	}
}

func TestNumberCannotBeUsedTwice(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("the table accepted a second row with the same number")
		}
	}()
	row(Hello, shared)
}
