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

func (e example) fail(t *testing.T, err error) {
	t.Helper()
	t.Errorf("%s: %s\n%v\n%s", e.Place, e.Line, err, howToFix)
}

const howToFix = `Correct the example or the product. If the example needs a file, a name or an ID, add a row to
fixtures in cmd/mcpraft/scripttest/examples_fixtures_test.go. If no test can run it, add a row to parseOnly.`

// parallelGroups is how many groups of examples run at once. They mostly wait for their nodes.
const parallelGroups = 12

// examplePages returns the paths of the manual's pages, relative to the repository root.
func examplePages(t *testing.T) []string {
	pages := []string{"README.md"}
	for _, dir := range []string{"docs", "docs/guides", "docs/internals", "docs/operations", "docs/reference", "docs/releases"} {
		found, err := fs.Glob(os.DirFS("../../.."), dir+"/*.md")
		if len(found) == 0 {
			t.Fatalf("no pages in %s: %v", dir, err)
		}
		pages = append(pages, found...)
	}
	// Generated pages only repeat the help text.
	generated := []string{"docs/reference/cli.md", "docs/reference/configuration.md", "docs/reference/metrics.md"}
	return slices.DeleteFunc(pages, func(page string) bool { return slices.Contains(generated, page) })
}

// TestExamples runs each mcpraft command line of README.md, the manual and the help pages against a
// real node. Each Markdown file and each top-level command is a group with a new node:
//
//	go test ./cmd/mcpraft/scripttest -run 'TestExamples/(docs-guides-audit.md|token)$' -v
//
// With -short, it checks only the README and the root help page. make examples runs all groups.
func TestExamples(t *testing.T) {
	root := exampleCommandTree()
	groups := map[string][]example{"mcpraft": helpExamples(t, root)}
	for _, top := range root.Commands() {
		clitest.WalkCommands(top, func(cmd *cobra.Command) {
			if !cmd.Hidden {
				groups[top.Name()] = append(groups[top.Name()], helpExamples(t, cmd)...)
			}
		})
	}
	for _, page := range examplePages(t) {
		text, err := os.ReadFile("../../../" + page)
		must(t, err)
		groups[strings.ReplaceAll(page, "/", "-")] = markdownExamples(page, string(text)) // -run splits at slashes
	}

	if testing.Short() {
		maps.DeleteFunc(groups, func(name string, _ []example) bool { return name != "README.md" && name != "mcpraft" })
	}

	var running errgroup.Group
	running.SetLimit(parallelGroups)
	runnable, parsed := 0, make(map[string]int)
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		var group []example
		for _, e := range groups[name] {
			switch reason, err := parseExample(t.Context(), e); {
			case err != nil:
				e.fail(t, err)
			case reason != "":
				parsed[reason]++
			default:
				group = append(group, e)
			}
		}
		runnable += len(group)
		for i, part := range splitAtNewNodes(group) {
			running.Go(func() error {
				t.Run(fmt.Sprint(name, "/", i), func(t *testing.T) { runInChild(t, part) })
				return nil
			})
		}
	}
	must(t, running.Wait())
	t.Logf("%d examples are run", runnable)
	for _, reason := range slices.Sorted(maps.Keys(parsed)) {
		t.Logf("%d are only parsed: %s", parsed[reason], reason)
	}
}

// splitAtNewNodes splits a group after each example that is the last on its node. The parts share
// no state, so they can run at once.
func splitAtNewNodes(group []example) (parts [][]example) {
	start := 0
	for i, e := range group {
		last := slices.ContainsFunc(fixtures, func(f fixture) bool { return f.last && regexp.MustCompile(f.match).MatchString(e.Line) })
		if last || i == len(group)-1 {
			parts, start = append(parts, group[start:i+1]), i+1
		}
	}
	return parts
}

// groupVariable is set in the child process that runs a group.
const groupVariable = "EXAMPLE_GROUP_ON_STDIN"

// runInChild runs a group in a new process, because it needs its own working directory and PATH.
func runInChild(t *testing.T, group []example) {
	self, err := os.Executable()
	must(t, err)
	input, err := json.Marshal(group)
	must(t, err)
	child := exec.CommandContext(t.Context(), self, "-test.run=^TestChildRunsExampleGroup$", "-test.timeout=8m")
	child.Env = []string{groupVariable + "=1", "TMPDIR=" + os.TempDir(), "GOGC=400"} // each command builds the command tree
	child.Stdin = bytes.NewReader(input)
	if out, err := child.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestChildRunsExampleGroup(t *testing.T) {
	if os.Getenv(groupVariable) == "" {
		t.Skip("TestExamples starts this test")
	}
	var group []example
	must(t, json.NewDecoder(os.Stdin).Decode(&group))
	var s *sandbox
	for _, e := range group {
		if s == nil || s.spent {
			s = newSandbox(t)
		}
		if err := s.run(e); err != nil {
			e.fail(t, err)
		}
	}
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
	file, number := name, 1
	sources, err := goSources()
	must(t, err)
	for _, source := range slices.Sorted(maps.Keys(sources)) {
		if before, _, ok := strings.Cut(sources[source], "`"+cmd.Example+"`"); ok {
			file, number = "cmd/mcpraft/"+source, strings.Count(before, "\n")+1
		}
	}
	return commandLines(name, file, number, strings.Split(cmd.Example, "\n"))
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
		if regexp.MustCompile(rule.match).MatchString(e.Line) {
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
