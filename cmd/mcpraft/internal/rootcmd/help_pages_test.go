package rootcmd

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
)

func outputFor(t *testing.T, args ...string) string {
	t.Helper()
	a, stdout, stderr := clitest.NewApp()
	if code := Execute(t.Context(), a, append([]string{}, args...)); code != 0 { // nil would select os.Args
		t.Fatalf("%q: exit %d: %s", args, code, stderr)
	}
	return stdout.String()
}

var (
	commandLine = regexp.MustCompile(`(?m)^  ([a-z][a-z-]*) {2,}[A-Z]`)
	flagLine    = regexp.MustCompile(`(?m)^ +(?:-\w, )?--([a-z0-9-]+)`)
)

func namesIn(line *regexp.Regexp, page string) (names []string) {
	for _, m := range line.FindAllStringSubmatch(page, -1) {
		names = append(names, m[1])
	}
	return names
}

func TestFirstHelpPageIsShortAndTheRestIsReachable(t *testing.T) {
	first := outputFor(t, "--help")
	if n := len(namesIn(commandLine, first)); n < 10 || n > 18 || flow(first, 80) != first || outputFor(t) != first || outputFor(t, "help") != first {
		t.Errorf("the first page has %d commands, is too wide, or differs between its spellings:\n%s", n, first)
	}
	all, completed := namesIn(commandLine, outputFor(t, "help", "all")), outputFor(t, "__complete", "")
	a, _, _ := clitest.NewApp()
	for _, cmd := range listed(New(a)) {
		if !slices.Contains(all, cmd.Name()) || !strings.Contains("\n"+completed, "\n"+cmd.Name()+"\t") {
			t.Errorf("%s is missing from help all or from completion", cmd.Name())
		}
	}
	for _, name := range namesIn(commandLine, first) {
		if !slices.Contains(all, name) {
			t.Errorf("the first page lists %s, which is not a command", name)
		}
	}
	if got := outputFor(t, "__complete", "help", "a"); !strings.Contains(got, "all\t") || !strings.Contains(got, "auth\t") {
		t.Errorf("help completes:\n%s", got)
	}
}

func TestLongFlagListsAreGrouped(t *testing.T) {
	const maxCommon = 12
	a, stdout, _ := clitest.NewApp()
	root := New(a)
	root.SetOut(stdout)
	clitest.WalkCommands(root, func(cmd *cobra.Command) {
		if cmd == root || cmd.Hidden {
			return
		}
		stdout.Reset()
		cmd.InitDefaultHelpFlag()
		_ = cmd.Help()
		page, _, _ := strings.Cut(stdout.String(), "\nGlobal Flags:\n")
		page = page[strings.LastIndex(page[:strings.Index(page, "Flags:\n")], "\n")+1:]
		var want []string
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				want = append(want, f.Name)
			}
		})
		if got := slices.Sorted(slices.Values(namesIn(flagLine, page))); !slices.Equal(got, want) {
			t.Errorf("%s: the help lists the flags %v, want %v", cmd.CommandPath(), got, want)
		}
		common, _, _ := strings.Cut(page, "\n\n")
		if len(want) > maxUngroupedFlags && (!strings.HasPrefix(common, "Common Flags:") || len(namesIn(flagLine, common)) > maxCommon) {
			t.Errorf("%s has %d flags: name at most %d common flags in flagGroups", cmd.CommandPath(), len(want), maxCommon)
		}
	})
	for path, groups := range flagGroups {
		cmd, _, _ := root.Find(strings.Fields(path)[1:])
		for name := range strings.FieldsSeq(groups[0].flags) {
			if cmd.CommandPath() != path || cmd.Flags().Lookup(name) == nil {
				t.Errorf("flagGroups names %s --%s, which does not exist", path, name)
			}
		}
	}
}

func TestTheHelpOfAddStartsWithItsCommonFlags(t *testing.T) {
	page := outputFor(t, "upstreams", "add", "--help")
	at := 0
	for _, part := range []string{"Add an MCP server.", "\nCommon Flags:\n", "--isolation", "\nExamples:\n", "\nTLS Flags:\n", "\nThe URL scheme selects", "\nGlobal Flags:\n"} {
		if strings.Index(page, part) < at {
			t.Fatalf("%q is missing or too early:\n%s", part, page)
		}
		at = strings.Index(page, part)
	}
	if before, _, _ := strings.Cut(page, "\nExamples:\n"); strings.Count(before, "\n") > 24 {
		t.Errorf("the common flags are not on the first screen:\n%s", before)
	}
}

func TestRemovalsAndConfirmationsAcceptYes(t *testing.T) {
	confirms := regexp.MustCompile(`(?i)asks? for confirmation|--yes`)
	a, _, _ := clitest.NewApp()
	clitest.WalkCommands(New(a), func(cmd *cobra.Command) {
		removes := cmd.Name() == "rm" || cmd.HasAlias("rm")
		if (removes || cmd.Runnable() && !cmd.HasSubCommands() && confirms.MatchString(cmd.Long+cmd.Example)) && cmd.ParseFlags([]string{"--yes"}) != nil {
			t.Errorf("%s does not accept --yes", cmd.CommandPath())
		}
	})
}

func TestHelpAndGuidesTeachOneSpelling(t *testing.T) {
	older := []string{`mcpraft auth (apply|export)`, `mcpraft (roles|whoami|nodes)\b`}
	pattern := regexp.MustCompile(strings.Join(older, "|"))
	check := func(place, text string) {
		if found := pattern.FindString(text); found != "" {
			t.Errorf("%s uses the older spelling %q", place, found)
		}
	}
	a, _, _ := clitest.NewApp()
	clitest.WalkCommands(New(a), func(cmd *cobra.Command) {
		if path := cmd.CommandPath(); !pattern.MatchString(path) {
			check(path, cmd.Long+"\n"+cmd.Example)
			cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { check(path, f.Usage) })
		}
	})
	docs := os.DirFS("../../../../docs")
	for _, glob := range []string{"*.md", "guides/*.md", "operations/*.md"} {
		pages, _ := fs.Glob(docs, glob)
		for _, page := range pages {
			text, err := fs.ReadFile(docs, page)
			if err != nil {
				t.Fatal(err)
			}
			check(page, string(text))
		}
	}
}
