package e2e

import (
	"fmt"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/compat"
)

// TestBehaviorMatchesThePreviousRelease runs testdata/behavior/script.txt with the release, with the current
// binary, and with the release's CLI at a current node. That file explains how to add a step, and accepted.txt
// next to it lists the allowed differences. TestExamples in cmd/mcpraft/scripttest runs the release's examples.
func TestBehaviorMatchesThePreviousRelease(t *testing.T) {
	t.Parallel()
	accepted, err := compat.Load(os.DirFS(clustertest.RepoFile()))
	if err != nil {
		t.Fatal(err)
	}
	steps := readBehaviorScript(t)
	current := runBehaviorScript(t, steps, procs.Binary, procs.Binary)
	for _, step := range steps {
		step.check(t, current[step.name])
	}

	old := buildPreviousRelease(t)
	steps = slices.DeleteFunc(steps, func(s behaviorStep) bool { return s.unreleased })
	released := runBehaviorScript(t, steps, old, old)
	oldCLI := runBehaviorScript(t, steps, procs.Binary, old)
	found := map[string]string{}
	describe := func(cli string, results map[string]behaviorResult) {
		changed := differences{}
		for _, step := range steps {
			changed.compare(step.name+" ", released[step.name], results[step.name])
		}
		for name, change := range changed {
			found[name] += fmt.Sprintf("With the %s CLI, it %v. ", cli, change)
		}
	}
	describe("current", current)
	describe("previous", oldCLI)
	if err := accepted.Check(compat.Script, found); err != nil {
		t.Error(err)
	}
}

// check compares a result of the current binary with the code and the options of the step.
func (s behaviorStep) check(t *testing.T, result behaviorResult) {
	t.Helper()
	got := encodeBehavior(result)
	want := s.options["want"]
	lacks, hasLacks := s.options["lacks"]
	switch {
	case result["code"] != s.code:
		t.Errorf("step %s must return the code %d, but returned %s", s.name, s.code, got)
	case !regexp.MustCompile(want).MatchString(got):
		t.Errorf("step %s must match %s, but returned %s", s.name, want, got)
	case hasLacks && regexp.MustCompile(lacks).MatchString(got):
		t.Errorf("step %s must not match %s, but returned %s", s.name, lacks, got)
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
