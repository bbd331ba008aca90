package main

import (
	"strings"
	"testing"
)

// growing returns the resources that do not level off in 90 samples.
func growing(at func(i int) resourceSample) string {
	var samples thirds
	for i := range 90 {
		samples[i/30] = append(samples[i/30], at(i))
	}
	var names []string
	for _, t := range trendsOf(samples) {
		if t.check() != nil {
			names = append(names, t.Resource)
		}
	}
	return strings.Join(names, ",")
}

func TestOnlyLastingGrowthIsALeak(t *testing.T) {
	for _, test := range []struct {
		name string
		at   func(i int) int
		want string
	}{
		{"constant", func(int) int { return 100 }, ""},
		{"warm-up", func(i int) int { return 10 * min(i, 30) }, ""},
		{"sawtooth", func(i int) int { return 100 + i%10*20 }, ""},
		{"peak at the end", func(i int) int { return 100 + i/85*1000 }, ""},
		{"shrinking", func(i int) int { return 200 - i }, ""},
		{"steady leak", func(i int) int { return 100 + i/2 }, "heap_mib"},
		{"leak under a sawtooth", func(i int) int { return 100 + i%10*20 + i }, "heap_mib"},
		{"leak after a peak at the start", func(i int) int { return max(1000-30*i, 100+i) }, "heap_mib"},
	} {
		got := growing(func(i int) resourceSample { return resourceSample{Heap: float64(test.at(i))} })
		if got != test.want {
			t.Errorf("%s: got growth of %q, want %q", test.name, got, test.want)
		}
	}
}

func TestEachResourceHasItsDocumentedTolerance(t *testing.T) {
	middle := resourceSample{Heap: 100, Resident: 200, Goroutines: 400, FDs: 100}
	for want, last := range map[string]resourceSample{
		"":             {Heap: 109, Resident: 226, Goroutines: 440, FDs: 115},
		"heap_mib":     {Heap: 110},
		"resident_mib": {Resident: 227},
		"goroutines":   {Goroutines: 441},
		"fds":          {FDs: 116},
	} {
		got := growing(func(i int) resourceSample { return []resourceSample{{}, middle, last}[i/30] })
		if got != want {
			t.Errorf("%+v: got growth of %q, want %q", last, got, want)
		}
	}
}
