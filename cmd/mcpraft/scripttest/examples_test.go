package scripttest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
)

// An example is a shell command line from the documentation or from a help page.
type example struct {
	Page   string // the Markdown file or the help page
	Place  string // FILE:LINE
	Line   string
	Sample string // the code block that follows, which is the content of a YAML file that Line reads
	Inline bool   // a code span in prose
}

// command returns the line of e without its comment and its alignment.
func (e example) command() string {
	line, _, _ := strings.Cut(e.Line, " # ")
	return strings.Join(strings.Fields(line), " ")
}

// readingCommand matches a command that changes nothing.
var readingCommand = regexp.MustCompile(`^mcpraft (` + strings.Join([]string{
	`diff|export|search|status|usage|version`,
	`\w+ (can-i|diff|find|inspect|labels|members|outdated|review|status|test|uses|whereis|who-can|whoami)`,
	`\w+( leader| roles| settings)? (ls|show)`,
	`.* --dry-run`,
}, "|") + `)( |$)`)

// onlyReads reports whether e is a single command that can run a second time, with -o json.
func (e example) onlyReads() bool {
	command := e.command()
	return readingCommand.MatchString(command) && !strings.ContainsAny(command, "|;&<>")
}

// An outcome is the result of an example.
type outcome struct {
	Failure    string // "" if the example has worked
	Output     string // see sandbox.run
	OnlyParsed string // the reason why the example was not run
}

const howToFix = `Correct the example or the product. If the example needs a file, a name or an ID, add a row to
fixtures in cmd/mcpraft/scripttest/examples_fixtures_test.go. If no test can run it, add a row to parseOnly.`

// parallelGroups is how many groups of examples run at once. They mostly wait for their nodes.
const parallelGroups = 12

// repository has the files of the working tree.
var repository = os.DirFS("../../..")

var (
	manualDirs = []string{"docs", "docs/guides", "docs/internals", "docs/operations", "docs/reference", "docs/releases"}

	// generatedPages only repeat the help text.
	generatedPages = []string{"docs/reference/cli.md", "docs/reference/configuration.md", "docs/reference/metrics.md"}
)

// manualGroups returns the examples of README.md and the manual, with a group for each page.
func manualGroups(t *testing.T, tree fs.FS) map[string][]example {
	pages := []string{"README.md"}
	for _, dir := range manualDirs {
		found, err := fs.Glob(tree, dir+"/*.md")
		must(t, err)
		pages = append(pages, found...)
	}
	groups := make(map[string][]example)
	for _, page := range pages {
		if slices.Contains(generatedPages, page) {
			continue
		}
		text, err := fs.ReadFile(tree, page)
		must(t, err)
		name := strings.ReplaceAll(page, "/", "-") // -run splits at slashes
		groups[name] = markdownExamples(page, string(text))
	}
	return groups
}

// TestExamples runs each mcpraft command line of README.md, the manual and the help pages against a
// real node. Each Markdown file and each top-level command is a group with a new node:
//
//	go test ./cmd/mcpraft/scripttest -run 'TestExamples/(docs-guides-audit.md|token)$' -v
//
// The subtest previous-release runs the groups of that release. With -short, the test checks only the
// README and the root help page. make examples runs all groups.
func TestExamples(t *testing.T) {
	for _, dir := range manualDirs {
		_, err := fs.Stat(repository, dir)
		must(t, err)
	}
	groups := manualGroups(t, repository)
	root := exampleCommandTree()
	groups["mcpraft"] = helpExamples(t, root)
	for _, top := range root.Commands() {
		clitest.WalkCommands(top, func(cmd *cobra.Command) {
			if !cmd.Hidden {
				groups[top.Name()] = append(groups[top.Name()], helpExamples(t, cmd)...)
			}
		})
	}
	if testing.Short() {
		maps.DeleteFunc(groups, func(name string, _ []example) bool { return name != "README.md" && name != "mcpraft" })
	}

	runner := newExampleRunner()
	outcomes := runner.run(t, groups)
	for _, e := range allExamples(groups) {
		if failure := outcomes[e].Failure; failure != "" {
			t.Errorf("%s: %s\n%s\n%s", e.Place, e.Line, failure, howToFix)
		}
	}
	if !testing.Short() {
		t.Run("previous-release", func(t *testing.T) { checkReleasedExamples(t, runner) })
	}
}

// allExamples returns the examples of all groups, in the order of the groups' names.
func allExamples(groups map[string][]example) (list []example) {
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		list = append(list, groups[name]...)
	}
	return list
}

// An exampleRunner runs groups of examples, and reuses its earlier outcomes. Most examples of the previous
// release are still in the manual, so only the groups that have changed need a second node.
type exampleRunner struct {
	parsed map[example]outcome // by Page, Line and Inline

	mu  sync.Mutex
	ran map[string]outcome // by history
}

func newExampleRunner() *exampleRunner {
	return &exampleRunner{parsed: make(map[example]outcome), ran: make(map[string]outcome)}
}

// run parses the examples, and runs the groups in subtests. The result lacks the examples that -run omits.
func (r *exampleRunner) run(t *testing.T, groups map[string][]example) map[example]outcome {
	earlier := maps.Clone(r.ran)
	outcomes := make(map[example]outcome)
	onlyParsed := make(map[string]int)
	var parts [][]example
	var total, reused int
	var running errgroup.Group
	running.SetLimit(parallelGroups)
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		var runnable []example
		for _, e := range groups[name] {
			result := r.parse(t.Context(), e)
			if result == (outcome{}) {
				runnable = append(runnable, e)
				continue
			}
			outcomes[e] = result
			if result.OnlyParsed != "" {
				onlyParsed[result.OnlyParsed]++
			}
		}
		total += len(runnable)
		for i, part := range splitAtNewNodes(runnable) {
			parts = append(parts, part)
			if _, ok := earlier[histories(part)[len(part)-1]]; ok {
				reused += len(part)
				continue
			}
			running.Go(func() error {
				t.Run(fmt.Sprint(name, "/", i), func(t *testing.T) { r.runPart(t, part) })
				return nil
			})
		}
	}
	must(t, running.Wait())

	for _, part := range parts {
		for i, history := range histories(part) {
			if result, ok := r.ran[history]; ok {
				outcomes[part[i]] = result
			}
		}
	}
	t.Logf("%d examples are run, of which %d reuse an earlier outcome", total, reused)
	for _, reason := range slices.Sorted(maps.Keys(onlyParsed)) {
		t.Logf("%d are only parsed: %s", onlyParsed[reason], reason)
	}
	return outcomes
}

// parse returns the outcome of parseExample, which is the zero value if e is to be run.
func (r *exampleRunner) parse(ctx context.Context, e example) outcome {
	key := example{Page: e.Page, Line: e.Line, Inline: e.Inline}
	if result, ok := r.parsed[key]; ok {
		return result
	}
	reason, err := parseExample(ctx, e)
	result := outcome{OnlyParsed: reason}
	if err != nil {
		result.Failure = err.Error()
	}
	r.parsed[key] = result
	return result
}

// runPart runs examples on a new node, and stores their outcomes.
func (r *exampleRunner) runPart(t *testing.T, part []example) {
	outcomes := runInChild(t, part)
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, history := range histories(part) {
		r.ran[history] = outcomes[i]
	}
}

// histories returns a text for each example of a part, with everything that determines its outcome: the
// example, and the examples before it.
func histories(part []example) (list []string) {
	var history strings.Builder
	for _, e := range part {
		fmt.Fprintf(&history, "%q %q\n", e.Page, e.command())
		if strings.Contains(e.Line, ".yaml") {
			fmt.Fprintf(&history, "%q\n", e.Sample)
		}
		list = append(list, history.String())
	}
	return list
}

// splitAtNewNodes splits a group after each example that is the last on its node. The parts share
// no state, so they can run at once.
func splitAtNewNodes(group []example) (parts [][]example) {
	start := 0
	for i, e := range group {
		last := slices.ContainsFunc(fixtures, func(f fixture) bool { return f.last && compiled(f.match).MatchString(e.Line) })
		if last || i == len(group)-1 {
			parts = append(parts, group[start:i+1])
			start = i + 1
		}
	}
	return parts
}

// patterns caches the regular expressions of the fixtures, by their text.
var patterns sync.Map

// compiled returns the regular expression for a pattern, and compiles it only once.
func compiled(pattern string) *regexp.Regexp {
	if cached, ok := patterns.Load(pattern); ok {
		return cached.(*regexp.Regexp)
	}
	expression := regexp.MustCompile(pattern)
	patterns.Store(pattern, expression)
	return expression
}

// outcomesVariable is set in the child process that runs a group. It names the file for the outcomes.
const outcomesVariable = "EXAMPLE_OUTCOMES"

// runInChild runs a group in a new process, because it needs its own working directory and PATH.
func runInChild(t *testing.T, group []example) []outcome {
	self, err := os.Executable()
	must(t, err)
	input, err := json.Marshal(group)
	must(t, err)
	file := filepath.Join(t.TempDir(), "outcomes.json")
	child := exec.CommandContext(t.Context(), self, "-test.run=^TestChildRunsExampleGroup$", "-test.timeout=8m")
	child.Env = []string{
		outcomesVariable + "=" + file,
		"TMPDIR=" + os.TempDir(),
		"GOGC=400",     // each command builds the command tree
		"GOMAXPROCS=1", // the groups run in parallel, and idle threads would spin
	}
	child.Stdin = bytes.NewReader(input)
	if out, err := child.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	text, err := os.ReadFile(file)
	must(t, err)
	var outcomes []outcome
	must(t, json.Unmarshal(text, &outcomes))
	return outcomes
}

func TestChildRunsExampleGroup(t *testing.T) {
	file := os.Getenv(outcomesVariable)
	if file == "" {
		t.Skip("TestExamples starts this test")
	}
	var group []example
	must(t, json.NewDecoder(os.Stdin).Decode(&group))
	outcomes := make([]outcome, len(group))
	var s *sandbox
	for i, e := range group {
		if s == nil || s.spent {
			s = newSandbox(t)
		}
		output, err := s.run(e)
		if err != nil {
			outcomes[i].Failure = err.Error()
		}
		outcomes[i].Output = output
	}
	text, err := json.Marshal(outcomes)
	must(t, err)
	must(t, os.WriteFile(file, text, 0o600))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// exampleCommandTree returns the real command tree with commands that do nothing.
func exampleCommandTree() *cobra.Command {
	a, stdout, _ := clitest.NewApp()
	root := rootcmd.New(a)
	root.SetOut(stdout)
	clitest.WalkCommands(root, func(cmd *cobra.Command) {
		cmd.RunE = func(*cobra.Command, []string) error { return nil }
	})
	return root
}

// mcpraftCall matches a line in which mcpraft is a command, and not an argument or a path.
var mcpraftCall = regexp.MustCompile(`(^|[|;&(] *|\b(sudo|then|do) |^(\w+=("[^"]*"|\S*) +)+|^docker exec \S+ )mcpraft( |$)`)

// commandLines returns the examples in a code block whose first line has that number in file.
func commandLines(page, file string, number int, block []string) (list []example) {
	for i := 0; i < len(block); i++ {
		e := example{Page: page, Place: fmt.Sprintf("%s:%d", file, number+i), Line: strings.TrimPrefix(strings.TrimSpace(block[i]), "$ ")}
		for i+1 < len(block) && (strings.HasSuffix(e.Line, `\`) || strings.HasSuffix(e.Line, "|") || strings.HasSuffix(e.Line, "&&")) {
			i++
			e.Line = strings.TrimSuffix(e.Line, `\`) + " " + strings.TrimSpace(block[i])
		}
		if !strings.HasPrefix(e.Line, "#") && mcpraftCall.MatchString(e.Line) {
			list = append(list, e)
		}
	}
	return list
}

// helpExamples returns the examples of cmd, with their places in the Go source.
func helpExamples(t *testing.T, cmd *cobra.Command) []example {
	name := cmd.CommandPath() + " --help"
	file := name
	number := 1
	sources, err := goSources()
	must(t, err)
	for _, source := range slices.Sorted(maps.Keys(sources)) {
		if before, _, ok := strings.Cut(sources[source], "`"+cmd.Example+"`"); ok {
			file = "cmd/mcpraft/" + source
			number = strings.Count(before, "\n") + 1
		}
	}
	list := commandLines(name, file, number, strings.Split(cmd.Example, "\n"))
	addSample(list, cmd.CommandPath(), cmd.Long)
	return list
}

// addSample gives the file that the description of a command shows to the examples that run that command.
func addSample(list []example, command, description string) {
	sample := strings.Join(indentedLine.FindAllString(description+"\n", -1), "")
	for i, e := range list {
		if strings.Contains(e.Line, command) {
			list[i].Sample = sample
		}
	}
}

// goSources returns the text of each Go file that defines commands, by relative path.
var goSources = sync.OnceValues(func() (map[string]string, error) {
	files, err := filepath.Glob("*.go")
	below, belowErr := filepath.Glob("internal/command/*/*.go")
	files, err = append(files, below...), errors.Join(err, belowErr)
	sources := make(map[string]string)
	for _, file := range files {
		text, unread := os.ReadFile(file)
		sources[file], err = string(text), errors.Join(err, unread)
	}
	return sources, err
})

var (
	// codeBlock matches a fenced block, or consecutive lines that are indented by four spaces.
	codeBlock = regexp.MustCompile("(?m)^ *```.*\n((?s:.*?))^ *```$|((?:^ {4}.*\n)+)")
	codeSpan  = regexp.MustCompile("`(mcpraft\\s[^`]+)`")
)

// markdownExamples returns the examples in the code blocks and code spans of a Markdown file.
func markdownExamples(file, text string) (list []example) {
	lineAt := func(offset int) int { return strings.Count(text[:offset], "\n") + 1 }
	done, waiting := 0, 0 // the examples from waiting on come before the next block
	addSpans := func(end int) {
		for _, m := range codeSpan.FindAllStringSubmatchIndex(text[done:end], -1) {
			line := strings.ReplaceAll(text[done+m[2]:done+m[3]], `\|`, "|") // as escaped in a table
			list = append(list, example{
				Page: file, Place: fmt.Sprintf("%s:%d", file, lineAt(done+m[0])), Line: strings.Join(strings.Fields(line), " "), Inline: true,
			})
		}
		done = end
	}
	for _, m := range codeBlock.FindAllStringSubmatchIndex(text, -1) {
		start, end := max(m[2], m[4]), max(m[3], m[5])
		addSpans(start)
		commands := commandLines(file, file, lineAt(start), strings.Split(text[start:end], "\n"))
		if len(commands) == 0 && waiting < len(list) {
			list[len(list)-1].Sample = text[start:end]
		}
		waiting = len(list)
		list = append(list, commands...)
	}
	addSpans(len(text))
	return list
}

var (
	placeholder = regexp.MustCompile(`\b[A-Z]{2,}\b[^=_]|\b[A-Z]{2,}$|…`)
	// placeholderValue matches the error for a placeholder where a flag takes a number or a time.
	placeholderValue = regexp.MustCompile(`invalid argument "([A-Z]+)" for "(?:-\w, )?(--[a-z-]+)"`)
	// mention matches the name of a command, with at most a flag that lacks its value.
	mention = regexp.MustCompile(`^mcpraft((?: [a-z][a-z-]*)*)(?: --([a-z-]+))?$`)
)

// parseExample checks e against the command tree: the command, the flags, their values and the
// number of arguments. It returns the reason why e is not to be run, or "" if it is.
func parseExample(ctx context.Context, e example) (reason string, err error) {
	if m := mention.FindStringSubmatch(e.Line); m != nil && e.Inline && e.Page != runAllSpans {
		cmd, args, err := exampleCommandTree().Find(strings.Fields(m[1]))
		if err != nil {
			return "", err
		}
		if flag := cmd.Flag(m[2]); len(args) == 0 && (m[2] == "" || flag != nil && flag.NoOptDefVal == "") {
			return "prose names a command or a flag", nil
		}
	}
	err = parseLine(ctx, e.Line)
	if m := placeholderValue.FindStringSubmatch(fmt.Sprint(err)); m != nil && e.Inline {
		err = parseLine(ctx, strings.Replace(e.Line, m[2]+" "+m[1], "", 1))
	}
	if err != nil {
		return "", err
	}
	if e.Inline && placeholder.MatchString(e.Line) {
		return "prose has a placeholder", nil
	}
	for _, rule := range parseOnly {
		if compiled(rule.match).MatchString(e.Line) {
			return rule.reason, nil
		}
	}
	return "", nil
}

// parseLine gives each mcpraft command of a shell line to the command tree. It executes nothing.
func parseLine(ctx context.Context, line string) error {
	var found atomic.Bool
	sh := interpreter{program: func(ctx context.Context, args []string) error {
		if args[0] != "mcpraft" {
			return nil
		}
		found.Store(true)
		if i := slices.Index(args, "-c"); i > 0 && args[i-1] == "sh" && mcpraftCall.MatchString(args[i+1]) {
			if err := parseLine(ctx, args[i+1]); err != nil {
				return err
			}
		}
		root := exampleCommandTree()
		root.SetArgs(args[1:])
		return root.Execute()
	}}
	if err := sh.run(ctx, line); err != nil || found.Load() {
		return err
	}
	return errors.New("cannot check the example: the shell did not reach mcpraft")
}

func TestMarkdownExamplesFindsEveryForm(t *testing.T) {
	got := markdownExamples("a.md", strings.ReplaceAll(`Run ~mcpraft
status~, or:

    $ mcpraft token ls \
        -o json
    systemctl restart mcpraft && chown root:mcpraft /etc/mcpraft

1. A step:

   ~~~sh
   cat token | sudo mcpraft firewall put f.yaml

   A=1 mcpraft version
   ~~~

| ~mcpraft virtual put v.yaml \| cat~ |

~~~yaml
name: v
~~~
`, "~", "`"))
	want := []example{
		{Page: "a.md", Place: "a.md:1", Line: "mcpraft status", Inline: true},
		{Page: "a.md", Place: "a.md:4", Line: "mcpraft token ls  -o json"},
		{Page: "a.md", Place: "a.md:11", Line: "cat token | sudo mcpraft firewall put f.yaml"},
		{Page: "a.md", Place: "a.md:13", Line: "A=1 mcpraft version"},
		{Page: "a.md", Place: "a.md:16", Line: "mcpraft virtual put v.yaml | cat", Inline: true, Sample: "name: v\n"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestParseExampleRejectsWrongExamples(t *testing.T) {
	for _, line := range []string{
		"mcpraft statis", "mcpraft token enumerate", "mcpraft status --nope", "mcpraft token create NAME OTHER",
		"mcpraft dev --nodes three", "mcpraft status -o xml | cat", `echo "$(mcpraft nope)"`,
		"mcpraft exec -- sh -c 'mcpraft nope'", "mcpraft tools hide 'open", "mcpraft dev --nodes COUNT --nope",
	} {
		if _, err := parseExample(t.Context(), example{Line: line, Inline: true}); err == nil {
			t.Errorf("%s: accepted", line)
		}
	}
}
