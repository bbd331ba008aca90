package e2e

import (
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// freeReasonReleases are the releases whose allowed differences can have any reason. Do not add a release.
var freeReasonReleases = []string{fourthRelease, fifthRelease}

// A reasonRule returns an error unless a reason justifies the difference at "RUN STEP PATH".
type reasonRule func(reason, key string, d difference) error

// reasonRuleOf returns the rule for the allowed differences from a release.
func reasonRuleOf(t *testing.T, commit string) reasonRule {
	t.Helper()
	if slices.Contains(freeReasonReleases, commit) {
		return func(string, string, difference) error { return nil }
	}
	return additionOrGuarantee(releasedGuarantees(t, commit))
}

// check returns the problems of an allowed file. Its lines must list exactly the differences in d, each below
// a reason that rule accepts.
func (d differences) check(lines []string, rule reasonRule) (problems []string) {
	unlisted, reason := maps.Clone(d), ""
	for _, line := range lines {
		if !strings.HasPrefix(line, " ") {
			reason = line
			continue
		}
		fields := strings.Fields(line)
		if len(fields) != 3 || reason == "" {
			return append(problems, fmt.Sprintf("invalid line %q: must be RUNS STEP PATH, below a reason", line))
		}
		for run := range strings.SplitSeq(fields[0], ",") {
			key := run + " " + fields[1] + " " + fields[2]
			if found, ok := unlisted[key]; !ok {
				problems = append(problems, key+" no longer differs; remove it")
			} else if err := rule(reason, key, found); err != nil {
				problems = append(problems, fmt.Sprintf("%s %v: %v", key, found, err))
			}
			delete(unlisted, key)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(unlisted)) {
		problems = append(problems, fmt.Sprintf("%s %v", key, unlisted[key]))
	}
	return problems
}

var (
	additionReason  = regexp.MustCompile(`^Addition: \S`)
	guaranteeReason = regexp.MustCompile(`^Violated "(.+?)": \S`)
)

// additionOrGuarantee returns the rule that a difference is an addition, or that its reason names one of guarantees.
func additionOrGuarantee(guarantees []string) reasonRule {
	return func(reason, key string, d difference) error {
		switch m := guaranteeReason.FindStringSubmatch(reason); {
		case m != nil && !slices.Contains(guarantees, m[1]):
			return fmt.Errorf("the release has no guarantee with the title %q", m[1])
		case m == nil && !additionReason.MatchString(reason):
			return fmt.Errorf(`invalid reason %q: must be Addition: TEXT, or Violated "GUARANTEE": TEXT`, reason)
		case m == nil && !d.isAddition(key):
			return errors.New("this is not an addition; restore the result of the release")
		}
		return nil
	}
}

// isAddition reports whether the new value at a path retains everything that the old value had.
func (d difference) isAddition(at string) bool {
	switch before := d.before.(type) {
	case []any: // a list has more items, which a program can read like the old items
		after, ok := d.after.([]any)
		return ok && isSubsequence(before, after, func(a, b any) bool { return onlyAdds(at+"/0", a, b) }) &&
			!slices.ContainsFunc(after, func(item any) bool { return !hasShapeOf(item, before) })
	case string: // help text has more words
		after, ok := d.after.(string)
		words := func(text string) []string { return helpWord.FindAllString(text, -1) }
		return ok && slices.Contains([]string{"description", "hint"}, path.Base(at)) &&
			isSubsequence(words(before), words(after), func(a, b string) bool { return a == b })
	case float64: // a cluster version is new
		return slices.Contains([]string{"cluster_version", "supports"}, path.Base(at)) &&
			d.after == float64(fsm.MaxVersion) && before < float64(fsm.MaxVersion)
	}
	return false
}

var helpWord = regexp.MustCompile(`[^\s.,;]+`)

// onlyAdds reports whether all differences between two values are additions.
func onlyAdds(at string, before, after any) bool {
	found := differences{}
	found.compare(at, before, after)
	maps.DeleteFunc(found, func(at string, d difference) bool { return d.isAddition(at) })
	return len(found) == 0
}

// isSubsequence reports whether all has a match for each item of part, in the same order.
func isSubsequence[T any](part, all []T, matches func(a, b T) bool) bool {
	for _, item := range all {
		if len(part) > 0 && matches(part[0], item) {
			part = part[1:]
		}
	}
	return len(part) == 0
}

// hasShapeOf reports whether a JSON value has the type of a sample, and every field that all samples have.
func hasShapeOf(value any, samples []any) bool {
	if len(samples) > 0 && !slices.ContainsFunc(samples, func(s any) bool { return fmt.Sprintf("%T", s) == fmt.Sprintf("%T", value) }) {
		return false
	}
	fields := map[string][]any{}
	for _, sample := range samples {
		object, _ := sample.(map[string]any)
		for name, field := range object {
			fields[name] = append(fields[name], field)
		}
	}
	object, _ := value.(map[string]any)
	for name, values := range fields {
		if field, ok := object[name]; len(values) == len(samples) && (!ok || !hasShapeOf(field, values)) {
			return false
		}
	}
	return true
}

var (
	guaranteeTitle = regexp.MustCompile(`(?ms)^- \*\*(.+?)\.?\*\*`)
	markdownLink   = regexp.MustCompile(`\[([^]]+)\]\([^)]+\)`)
)

// releasedGuarantees returns the bold titles of the guarantees in a release's documentation, without links and
// the final period. It reads the history, so that a change cannot cite a guarantee that it has added.
func releasedGuarantees(t *testing.T, commit string) (titles []string) {
	t.Helper()
	read := func(file string) string {
		text, err := exec.CommandContext(t.Context(), "git", "show", commit+":"+file).Output()
		if err != nil {
			prereq.Missing(t, "cannot read %s of release %s: %v; run: git fetch --unshallow", file, commit, err)
		}
		return string(text)
	}
	_, security, _ := strings.Cut(read("SECURITY.md"), "\n## Guarantees\n")
	security, _, _ = strings.Cut(security, "\n## ")
	for _, m := range guaranteeTitle.FindAllStringSubmatch(security+"\n"+read("docs/reference/guarantees.md"), -1) {
		titles = append(titles, strings.Join(strings.Fields(markdownLink.ReplaceAllString(m[1], "$1")), " "))
	}
	return titles
}

func TestAllowedDifferenceMustBeAnAdditionOrNameAGuarantee(t *testing.T) {
	t.Parallel()
	const addition, invalidReason, notAnAddition, noGuarantee = "Addition: it is new.", "invalid reason", "not an addition", "no guarantee"
	rule := reasonRuleOf(t, latestRelease)
	version := func(field string, v uint32) string { return fmt.Sprintf(`{%q:%d}`, field, v) }
	for _, c := range []struct{ name, reason, before, after, problem string }{
		{"more items", addition, `{"a":["x","z"]}`, `{"a":["x","y","z"]}`, ""},
		{"first item", addition, `{"a":[]}`, `{"a":[{"b":1}]}`, ""},
		{"more items and fields", addition, `{"a":[{"b":[1]}]}`, `{"a":[{"b":[2]},{"b":[1,2],"c":1}]}`, ""},
		{"item without an optional field", addition, `{"a":[{"b":1,"c":1},{"b":2}]}`, `{"a":[{"b":1,"c":1},{"b":2},{"b":3}]}`, ""},
		{"more help text", addition, `{"description":"A login."}`, `{"description":"A login, or an exchange."}`, ""},
		{"new cluster version", addition, version("supports", fsm.MaxVersion-1), version("supports", fsm.MaxVersion), ""},

		{"fewer items", addition, `{"a":[1,2]}`, `{"a":[1]}`, notAnAddition},
		{"replaced item", addition, `{"a":[1,2]}`, `{"a":[1,3,4]}`, notAnAddition},
		{"reordered items", addition, `{"a":[1,2]}`, `{"a":[2,1,3]}`, notAnAddition},
		{"item of another type", addition, `{"a":[1]}`, `{"a":[1,"2"]}`, notAnAddition},
		{"item without a common field", addition, `{"a":[{"call":{"server":"s"}}]}`, `{"a":[{"call":{"server":"s"}},{"call":{}}]}`, notAnAddition},
		{"removed list", addition, `{"a":[]}`, `{}`, notAnAddition},
		{"removed field", addition, `{"a":null}`, `{}`, notAnAddition},
		{"higher code", addition, version("code", fsm.MaxVersion-1), version("code", fsm.MaxVersion), notAnAddition},
		{"lower cluster version", addition, version("supports", fsm.MaxVersion+1), version("supports", fsm.MaxVersion), notAnAddition},
		{"longer result", addition, `{"text":"X-Key"}`, `{"text":"X-Key X-Acme"}`, notAnAddition},
		{"reworded help text", addition, `{"hint":"run ls"}`, `{"hint":"run show NAME"}`, notAnAddition},

		{"reliability guarantee", `Violated "Durability": the write was lost.`, `{"a":0}`, `{"a":6}`, ""},
		{"title with a link", `Violated "A tool call is resent only if the server did not run it": it ran twice.`, `{"a":6}`, `{"a":9}`, ""},
		{"title with quotes", `Violated "No false "unknown"": the token existed.`, `{"a":401}`, `{"a":503}`, ""},
		{"unknown guarantee", `Violated "Results are correct": it was wrong.`, `{"a":6}`, `{"a":9}`, noGuarantee},
		{"part of a title", `Violated "A tool call": it ran twice.`, `{"a":6}`, `{"a":9}`, noGuarantee},
		{"limitation", `Violated "Roles are not enforced by default": they were.`, `{"a":4}`, `{"a":0}`, noGuarantee},
		{"no explanation", `Violated "Durability":`, `{"a":0}`, `{"a":6}`, invalidReason},
		{"free reason", "The upgrade notes describe this.", `{"a":[1]}`, `{"a":[1,2]}`, invalidReason},
	} {
		found := differences{}
		found.compare("new-cli step ", decodeBehavior(c.before), decodeBehavior(c.after))
		if len(found) != 1 {
			t.Fatalf("%s: found %v, want one difference", c.name, found)
		}
		lines := []string{c.reason, "  " + slices.Collect(maps.Keys(found))[0]}
		if got := strings.Join(found.check(lines, rule), "\n"); (got == "") != (c.problem == "") || !strings.Contains(got, c.problem) {
			t.Errorf("%s: the problems are %q, want %q", c.name, got, c.problem)
		}
		if got := found.check(lines, reasonRuleOf(t, fifthRelease)); len(got) > 0 {
			t.Errorf("%s: the problems with an older release are %q, want none", c.name, got)
		}
	}
}

func TestAllowedFileMustListExactlyTheDifferences(t *testing.T) {
	found := differences{"new-cli step /code": {before: 6, after: 9}, "old-cli step /code": {before: 6, after: 9}}
	for file, want := range map[string]string{
		"Reason.\n  new-cli,old-cli step /code":                         "",
		"Reason.\n  new-cli step /code":                                 "old-cli step /code was 6, and is 9",
		"Reason.\n  new-cli,old-cli step /code\n  new-cli step /absent": "new-cli step /absent no longer differs; remove it",
		"Reason.\n\n  new-cli,old-cli step /code":                       `invalid line "  new-cli,old-cli step /code": must be RUNS STEP PATH, below a reason`,
	} {
		if got := strings.Join(found.check(strings.Split(file, "\n"), reasonRuleOf(t, fifthRelease)), "\n"); got != want {
			t.Errorf("the problems of %q are %q, want %q", file, got, want)
		}
	}
}
