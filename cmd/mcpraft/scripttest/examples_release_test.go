package scripttest

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/kit/compat"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// The flag is not named -rewrite, because make golden must not replace the results of a release.
var recordRelease = flag.Bool("record", false, "record the results of the previous release's examples")

const (
	// recordFile has the fields that the previous release returned for each of its examples.
	recordFile    = "examples_released.txt"
	recordCommand = "go test ./cmd/mcpraft/scripttest -run TestExamples/previous-release -record"

	// recordRuns is the number of runs that must agree on a recorded field.
	recordRuns = 3
)

// checkReleasedExamples runs the examples of the previous release, which it reads from Git, with the current code.
// Each example must work, and its JSON result must have the recorded fields.
func checkReleasedExamples(t *testing.T, runner *exampleRunner) {
	commit := previousRelease(t)
	groups := releasedGroups(t, commit)
	if *recordRelease {
		writeRecord(t, commit, groups)
		return
	}
	accepted, err := compat.Load(repository)
	must(t, err)
	recorded := readRecord(t, commit)
	outcomes := runner.run(t, groups)

	check := accepted.Check
	found := make(map[string]string)
	unmatched := maps.Clone(recorded)
	for _, e := range allExamples(groups) {
		delete(unmatched, e.key())
		result, ok := outcomes[e]
		if !ok {
			check = accepted.CheckPart
			continue
		}
		for at, change := range changesOf(recorded[e.key()], result) {
			found[e.command()+" "+at] = fmt.Sprintf("%s:%s: %s", commit, e.Place, change)
		}
	}
	for key := range unmatched {
		t.Errorf("%s has an example that the test no longer finds in the release: %s", recordFile, key)
	}
	must(t, check(compat.Example, found))
}

// key identifies e in recordFile.
func (e example) key() string { return e.Place + " " + e.command() }

// previousRelease returns RELEASE of the Makefile.
func previousRelease(t *testing.T) string {
	makefile, err := fs.ReadFile(repository, "Makefile")
	must(t, err)
	_, rest, found := strings.Cut(string(makefile), "\nRELEASE := ")
	if !found {
		t.Fatal("the Makefile does not set RELEASE")
	}
	commit, _, _ := strings.Cut(rest, "\n")
	return commit
}

// gitCommand returns a Git command that runs in the root of the repository.
func gitCommand(t *testing.T, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "git", args...)
	cmd.Dir = "../../.."
	cmd.Stderr = t.Output()
	return cmd
}

// releasedGroups returns the examples of a commit's manual, and of its CLI reference, which has its help pages.
func releasedGroups(t *testing.T, commit string) map[string][]example {
	if gitCommand(t, "cat-file", "-e", commit+"^{commit}").Run() != nil {
		prereq.Missing(t, "the previous release, commit %s, is not in this clone: git fetch --unshallow", commit)
	}
	archive, err := gitCommand(t, "archive", "--format=zip", "-0", commit, "README.md", "docs").Output()
	must(t, err)
	tree, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
	must(t, err)

	groups := manualGroups(t, tree)
	pages, err := fs.Glob(tree, "docs/reference/cli/*.md")
	must(t, err)
	for _, page := range pages {
		text, err := fs.ReadFile(tree, page)
		must(t, err)
		name := strings.TrimSuffix(path.Base(page), ".md")
		groups[name] = referenceExamples(page, string(text))
	}
	if len(groups["upstreams"]) == 0 {
		t.Fatalf("cannot find the examples of the help pages in docs/reference/cli of %s", commit)
	}
	return groups
}

// referenceExamples returns the examples of the help pages in a page of the CLI reference.
func referenceExamples(file, text string) (list []example) {
	var command string
	var heading int
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if strings.HasPrefix(line, "# mcpraft ") || strings.HasPrefix(line, "## mcpraft ") {
			command = strings.TrimLeft(line, "# ")
			heading = i
		}
		if line != "Examples:" {
			continue
		}
		start := i + 3 // after an empty line and the fence
		end := start + slices.Index(lines[start:], "```")
		found := commandLines(command+" --help", file, start+1, lines[start:end])
		addSample(found, command, strings.Join(lines[heading:i], "\n"))
		list = append(list, found...)
	}
	return list
}

// fields describes a JSON result. It has the types and the comparable values at each path. All items of an array
// have the index *, so their order and their number do not matter.
type fields map[string][]string

// comparableString matches a name or a constant. Other strings are prose, or can have a time, an address or an ID.
var comparableString = regexp.MustCompile(`^[^\s\d]{1,60}$`)

// fieldsOf returns the fields of the JSON values in output. It returns no fields for other formats.
func fieldsOf(output string) fields {
	result := fields{}
	if !strings.HasPrefix(output, "{") && !strings.HasPrefix(output, "[") {
		return result
	}
	values := json.NewDecoder(strings.NewReader(output))
	for {
		var value any
		if values.Decode(&value) != nil {
			return result
		}
		result.addValue("/out", value)
	}
}

func (f fields) addValue(at string, value any) {
	switch value := value.(type) {
	case map[string]any:
		f.add(at, "object")
		for name, field := range value {
			f.addValue(at+"/"+name, field)
		}
	case []any:
		f.add(at, "array")
		for _, item := range value {
			f.addValue(at+"/*", item)
		}
	case string:
		f.add(at, "string")
		if comparableString.MatchString(value) {
			f.add(at, strconv.Quote(value))
		}
	case bool:
		f.add(at, "boolean")
		f.add(at, strconv.FormatBool(value))
	case float64:
		f.add(at, "number")
	case nil:
		f.add(at, "null")
	}
}

func (f fields) add(at, word string) {
	if i, found := slices.BinarySearch(f[at], word); !found {
		f[at] = slices.Insert(f[at], i, word)
	}
}

// retain removes the types and values that other lacks.
func (f fields) retain(other fields) {
	for at := range f {
		f[at] = slices.DeleteFunc(f[at], func(word string) bool { return !slices.Contains(other[at], word) })
		if len(f[at]) == 0 {
			delete(f, at)
		}
	}
}

// changesOf describes how an outcome differs from the recorded fields, by path. It ignores new fields and values.
// recorded is nil if the release has not run the example.
func changesOf(recorded fields, result outcome) map[string]string {
	if result.Failure != "" {
		return map[string]string{"/code": result.Failure}
	}
	if result.OnlyParsed != "" && recorded != nil {
		return map[string]string{"/code": "it was run, and is only parsed: " + result.OnlyParsed}
	}
	changes := make(map[string]string)
	current := fieldsOf(result.Output)
	for at, was := range recorded {
		is := current[at]
		parent := path.Dir(at)
		parentMissing := recorded[parent] != nil && current[parent] == nil
		lacks := func(word string) bool { return !slices.Contains(is, word) }
		switch {
		case parentMissing: // the parent has the difference
		case is == nil:
			changes[at] = fmt.Sprintf("it was %v, and is missing", was)
		case slices.ContainsFunc(was, lacks):
			changes[at] = fmt.Sprintf("it was %v, and is %v", was, is)
		}
	}
	return changes
}

// recordHeader returns the first line of recordFile.
func recordHeader(commit string) string {
	return fmt.Sprintf("# The results of release %s. Generated by: %s\n", commit, recordCommand)
}

// readRecord returns the fields of each example that the release has run, by key. It omits unstableFields.
func readRecord(t *testing.T, commit string) map[string]fields {
	file, err := os.ReadFile(recordFile)
	must(t, err)
	text, ok := strings.CutPrefix(string(file), recordHeader(commit))
	if !ok {
		t.Fatalf("%s is not of release %s; run: %s", recordFile, commit, recordCommand)
	}
	recorded := make(map[string]fields)
	var key string
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		field, isField := strings.CutPrefix(line, "\t")
		if !isField {
			key = line
			recorded[key] = fields{}
			continue
		}
		at, words, _ := strings.Cut(field, "\t")
		if !isUnstable(key, at) {
			recorded[key][at] = strings.Fields(words)
		}
	}
	return recorded
}

// writeRecord runs the examples several times, and records the fields that all runs have returned.
func writeRecord(t *testing.T, commit string, groups map[string][]example) {
	changed, err := gitCommand(t, "diff", "--name-only", commit, "--", "*.go", ":!*_test.go", ":!test").Output()
	must(t, err)
	if len(changed) > 0 {
		t.Fatalf("cannot record the results of %s: the product has changed since that release:\n%s", commit, changed)
	}

	examples := allExamples(groups)
	recorded := make(map[example]fields)
	for range recordRuns {
		outcomes := newExampleRunner().run(t, groups)
		for _, e := range examples {
			result, ok := outcomes[e]
			switch {
			case !ok:
				t.Fatalf("cannot record the results: %s has not run", e.key())
			case result.Failure != "":
				t.Errorf("%s\n%s", e.key(), result.Failure)
			case result.OnlyParsed != "": // it has no result
			case recorded[e] == nil:
				recorded[e] = fieldsOf(result.Output)
			default:
				recorded[e].retain(fieldsOf(result.Output))
			}
		}
		if t.Failed() {
			return
		}
	}

	var text bytes.Buffer
	text.WriteString(recordHeader(commit))
	for _, e := range examples {
		if recorded[e] == nil {
			continue
		}
		fmt.Fprintln(&text, e.key())
		for _, at := range slices.Sorted(maps.Keys(recorded[e])) {
			fmt.Fprintf(&text, "\t%s\t%s\n", at, strings.Join(recorded[e][at], " "))
		}
	}
	must(t, os.WriteFile(recordFile, text.Bytes(), 0o644))
}

// unstableFields matches the fields whose presence or value depends on timing or on the machine. They are not
// compared. A new row needs no new record.
var unstableFields = []struct{ command, path string }{
	// The machine determines these results.
	{`mcpraft (--context \w+ )?doctor`, `^/out/`},
	{``, `^/out/(members/\*/sandbox|sandboxes)`},

	// Background work determines these results.
	{`mcpraft (logs|workers|debug)\b`, `^/out/`},
	{`audit export`, `^/out`},
	{`(audit|calls) ls|upstreams logs|pitr timeline`, `^/out/(items|lines)/`},
	{`audit (sinks|verify)`, `/chains/`},
	{`mcpraft (upstreams|pool)\b`, `/(catalogue|health|processes|responded|state|status)\b`},
	{`mcpraft (status|cluster)\b`, `/(attention|degraded|lag|messages_per_second|problems|serving|state)\b`},
	{`mcpraft keys`, `/protection/`},
	{`mcpraft sessions`, `/state$`},
	{`mcpraft (backup|pitr) (ls|show|status|labels)`, `/(archived|archived_at|checked|last_success|reason|restorable)\b`},
	{``, `[/_](ms|us)$`},
}

func isUnstable(command, at string) bool {
	for _, rule := range unstableFields {
		if compiled(rule.command).MatchString(command) && compiled(rule.path).MatchString(at) {
			return true
		}
	}
	return false
}

func TestChangesOfAcceptsOnlyAdditions(t *testing.T) {
	recorded := fieldsOf(`{"items": [{"name": "a"}, {"name": "b"}], "time": "10:00", "count": 1, "hint": "run it",
		"user": {"issuer": "mcpraft"}, "held": true, "limit": 5, "pool": {"size": 2}}`)
	output := `{"items": [{"name": "c"}, {"name": "b"}, {"name": "a", "new": 1}], "time": "11:00", "count": 2, "hint": "try it",
		"user": {"issuer": "corp"}, "held": false, "limit": "5"}`
	for _, c := range []struct {
		result outcome
		want   []string
	}{
		{outcome{Output: output}, []string{"/out/held", "/out/limit", "/out/pool", "/out/user/issuer"}},
		{outcome{Output: "NAME\na\n"}, []string{"/out"}},
		{outcome{Failure: "exit code 2"}, []string{"/code"}},
		{outcome{OnlyParsed: "needs a browser"}, []string{"/code"}},
	} {
		got := slices.Sorted(maps.Keys(changesOf(recorded, c.result)))
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v, want %v", c.result, got, c.want)
		}
	}
}

func TestHistoryDiffersAfterAChangedExample(t *testing.T) {
	add := example{Place: "a.md:1", Line: "mcpraft firewall put f.yaml", Sample: "default: deny"}
	show := example{Place: "a.md:2", Line: "mcpraft firewall show"}
	moved := example{Place: "a.md:9", Line: "mcpraft firewall show    # in order"}
	otherFile := example{Place: "a.md:1", Line: add.Line, Sample: "default: allow"}
	want := histories([]example{add, show})[1]
	if got := histories([]example{add, moved, add})[1]; got != want {
		t.Errorf("a place, a comment or a later example changes the history: got %q, want %q", got, want)
	}
	for _, part := range [][]example{{show}, {show, show}, {otherFile, show}} {
		if slices.Contains(histories(part), want) {
			t.Errorf("%+v has the history of other examples", part)
		}
	}
}

func TestReferenceExamplesHaveTheirCommandAndSample(t *testing.T) {
	got := referenceExamples("a.md", strings.ReplaceAll(`# mcpraft firewall

Run mcpraft firewall to list the commands.

## mcpraft firewall put

~~~text
  default: deny
~~~

Examples:

~~~sh
mcpraft firewall put f.yaml
mcpraft apply -f g.yaml
~~~
`, "~", "`"))
	want := []example{
		{Page: "mcpraft firewall put --help", Place: "a.md:14", Line: "mcpraft firewall put f.yaml", Sample: "  default: deny\n"},
		{Page: "mcpraft firewall put --help", Place: "a.md:15", Line: "mcpraft apply -f g.yaml"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}
