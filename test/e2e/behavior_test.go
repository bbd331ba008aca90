package e2e

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// TestBehaviorMatchesThePreviousRelease runs testdata/behavior/script.txt with the release, with the current
// binary, and with the release's CLI at a current node. That file explains how to add a step and how to
// allow a difference.
func TestBehaviorMatchesThePreviousRelease(t *testing.T) {
	t.Parallel()
	steps := readBehaviorScript(t)
	current := runBehaviorScript(t, steps, procs.Binary, procs.Binary)
	for _, s := range steps {
		got := current[s.name]
		if got["code"] != s.code {
			t.Errorf("step %s must return the code %d, but returned %s", s.name, s.code, encodeBehavior(got))
		} else if want := regexp.MustCompile(s.options["want"]); !want.MatchString(encodeBehavior(got)) {
			t.Errorf("step %s must match %s, but returned %s", s.name, want, encodeBehavior(got))
		} else if lacks, ok := s.options["lacks"]; ok && regexp.MustCompile(lacks).MatchString(encodeBehavior(got)) {
			t.Errorf("step %s must not match %s, but returned %s", s.name, lacks, encodeBehavior(got))
		}
	}
	old := buildPreviousRelease(t)
	steps = slices.DeleteFunc(steps, func(s behaviorStep) bool { return s.unreleased })
	released := runBehaviorScript(t, steps, old, old)
	oldCLI := runBehaviorScript(t, steps, procs.Binary, old)
	for _, s := range steps {
		for cli, results := range map[string]map[string]behaviorResult{"current": current, "previous": oldCLI} {
			found := differences{}
			found.compare(s.name+" ", released[s.name], results[s.name])
			for _, at := range slices.Sorted(maps.Keys(found)) {
				if !hasUpgradeStep(t, at) {
					t.Errorf("with the %s CLI, %s %v; restore the result, or add <!-- `%[2]s` --> to its upgrade step in CHANGELOG.md", cli, at, found[at])
				}
			}
		}
	}
}

// A difference is a JSON value that was changed or removed.
type difference struct {
	before, after any
	removed       bool
}

func (d difference) String() string {
	if d.removed {
		return fmt.Sprintf("was %s, and is missing", encodeBehavior(d.before))
	}
	return fmt.Sprintf("was %s, and is %s", encodeBehavior(d.before), encodeBehavior(d.after))
}

// differences has the values that have changed, by "STEP PATH".
type differences map[string]difference

// compare adds the parts of a JSON value that were removed or changed. It ignores new fields.
func (d differences) compare(at string, before, after any) {
	switch before := before.(type) {
	case map[string]any:
		if after, ok := after.(map[string]any); ok {
			for name, value := range before {
				if next, ok := after[name]; ok {
					d.compare(at+"/"+name, value, next)
				} else {
					d[at+"/"+name] = difference{before: value, removed: true}
				}
			}
			return
		}
	case []any:
		if after, ok := after.([]any); ok && len(after) == len(before) {
			for i := range before {
				d.compare(fmt.Sprint(at, "/", i), before[i], after[i])
			}
			return
		}
	}
	if !reflect.DeepEqual(before, after) {
		d[at] = difference{before: before, after: after}
	}
}

func TestBehaviorComparisonAcceptsOnlyNewFields(t *testing.T) {
	found := differences{}
	found.compare("",
		decodeBehavior(`{"same":[{"a":1}], "changed":[{"a":1}], "type":1, "removed":null, "longer":[1]}`),
		decodeBehavior(`{"same":[{"a":1,"b":2}], "changed":[{"a":2}], "type":"1", "longer":[1,2], "added":1}`))
	if want := []string{"/changed/0/a", "/longer", "/removed", "/type"}; !slices.Equal(slices.Sorted(maps.Keys(found)), want) {
		t.Errorf("found %v, want %v", found, want)
	}
}
