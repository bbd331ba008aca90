package rootcmd

import (
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the CLI reference")

const cliReferenceIntro = `# CLI reference

Each command has a page with its subcommands and flags, and the same text as the built-in help. For
contexts, output formats and scripting, see the [CLI guide](../guides/cli.md).

` + generatedNotice + "\n"

const generatedNotice = "This page is generated from the command tree. To update it, run `make golden`.\n"

func TestCLIReferenceIsCurrent(t *testing.T) {
	const (
		dir = "../../../../docs/reference"
		fix = "run: go test ./cmd/mcpraft/internal/rootcmd -run CLIReference -rewrite"
	)
	a, _, _ := clitest.NewApp()
	a.Flags.Output = outputOf(nil) // as Execute does, so that --output has its default
	pages := cliReference(New(a))
	for name, got := range pages {
		file := filepath.Join(dir, name)
		if *rewrite {
			if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if want, err := os.ReadFile(file); err != nil || got != string(want) {
			t.Errorf("%s is out of date (read error: %v); %s", file, err, fix)
		}
	}
	stored, err := fs.Glob(os.DirFS(dir), "cli/*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range stored {
		switch file := filepath.Join(dir, name); {
		case pages[name] != "":
		case !*rewrite:
			t.Errorf("%s describes no command; %s", file, fix)
		default:
			if err := os.Remove(file); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// cliReference returns the index and a page for each top-level command, by path in docs/reference.
func cliReference(root *cobra.Command) map[string]string {
	var index cliPage
	index.WriteString(cliReferenceIntro + "| Task | Commands |\n| --- | --- |\n")
	for _, group := range helpGroups {
		var links []string
		for _, name := range group.commands {
			links = append(links, fmt.Sprintf("[%s](cli/%[1]s.md)", name))
		}
		fmt.Fprintf(&index, "| %s | %s |\n", strings.TrimSuffix(group.title, ":"), strings.Join(links, ", "))
	}
	index.WriteString("\n## Overview\n")
	index.prose(root.Long)
	index.WriteString("\n## Global flags\n")
	index.table(flagRows(root.PersistentFlags()))
	shared := sharedFlagGroups()
	for _, group := range shared {
		fmt.Fprintf(&index, "\n## %s\n\n%s\n", group.title, group.intro)
		index.table(group.rows)
	}
	common := commonFlagRows(root)
	index.WriteString("\n## Common flags\n\nA command that gives one of these flags another meaning describes it on its own page.\n")
	index.table(common)

	pages := map[string]string{"cli.md": index.String()}
	for _, cmd := range listed(root) {
		p := cliPage{shared: shared, common: common}
		p.command(cmd, "#")
		p.WriteString("\n---\n\nThe [CLI reference](../cli.md) lists the other commands and the global flags.\n" + generatedNotice)
		pages["cli/"+cmd.Name()+".md"] = strings.TrimPrefix(p.String(), "\n")
	}
	return pages
}

// sharedFlags holds flags that many commands have. Only the index describes them.
type sharedFlags struct {
	title, intro string
	rows         []flagRow
}

func sharedFlagGroups() []sharedFlags {
	list := &cobra.Command{Use: "ls", Run: func(*cobra.Command, []string) {}}
	a, _, _ := clitest.NewApp()
	a.AddLayout(list)
	read := new(cobra.Command)
	new(cli.ReadFlags).Add(read)
	return []sharedFlags{
		{"List flags", "These flags format the table of a list command, such as `ls`.", flagRows(list.Flags())},
		{"Read flags", "These flags select how current the result of a read must be.", flagRows(read.Flags())},
	}
}

// commonFlagRows returns single flags that many commands have. Only the index describes them.
func commonFlagRows(root *cobra.Command) (rows []flagRow) {
	for _, from := range []struct{ command, flag string }{
		{"server", "config"}, {"cluster remove", "dry-run"}, {"limits put", "force"}, {"server", "set"},
	} {
		cmd, _, _ := root.Find(strings.Fields(from.command)) // if it is missing, the stored reference differs
		rows = append(rows, slices.DeleteFunc(flagRows(cmd.LocalFlags()), func(row flagRow) bool { return row.name != from.flag })...)
	}
	return rows
}

// A cliPage builds a page of the CLI reference in Markdown.
type cliPage struct {
	strings.Builder
	shared []sharedFlags
	common []flagRow
}

// escapeMarkdown keeps placeholders, wildcards and pipes in help text from being read as markup.
var escapeMarkdown = strings.NewReplacer(`\`, `\\`, "<", `\<`, "*", `\*`, "__", `\_\_`, "|", `\|`, "~", `\~`, "$", `\$`).Replace

// command writes a section for cmd and for each of its descendants.
func (p *cliPage) command(cmd *cobra.Command, heading string) {
	fmt.Fprintf(p, "\n%s %s\n", heading, cmd.CommandPath())
	if !strings.HasPrefix(cmd.Long, cmd.Short) {
		p.prose(cmd.Short + ".")
	}
	p.prose(cmd.Long)
	usage := cmd.UseLine()
	if cmd.HasAvailableSubCommands() && cmd.Use == cmd.Name() && !cmd.LocalNonPersistentFlags().HasAvailableFlags() {
		usage = cmd.CommandPath() + " COMMAND"
	}
	fmt.Fprintf(p, "\n```text\nUsage: %s\n```\n", usage)
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(p, "\nAliases: `%s`\n", strings.Join(cmd.Aliases, "`, `"))
	}
	p.flags(cmd)
	if cmd.Example != "" {
		fmt.Fprintf(p, "\nExamples:\n\n```sh%s\n```\n", strings.ReplaceAll("\n"+cmd.Example, "\n  ", "\n"))
	}
	for _, sub := range listed(cmd) {
		p.command(sub, "##")
	}
}

// prose writes paragraphs. A paragraph with indented lines, such as a table, becomes a code block.
func (p *cliPage) prose(text string) {
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		if strings.Contains("\n"+paragraph, "\n ") {
			fmt.Fprintf(p, "\n```text\n%s\n```\n", paragraph)
		} else if paragraph != "" {
			fmt.Fprintf(p, "\n%s\n", escapeMarkdown(paragraph))
		}
	}
}

// flags writes a table of the flags of cmd, and links to the flags that another section describes.
func (p *cliPage) flags(cmd *cobra.Command) {
	rows := flagRows(cmd.LocalFlags())
	var groups, common, likeAdd []string
	for _, group := range p.shared {
		if rest := without(rows, group.rows); len(rest) == len(rows)-len(group.rows) {
			title := strings.ToLower(group.title)
			rows, groups = rest, append(groups, fmt.Sprintf("[%s](../cli.md#%s)", title, strings.ReplaceAll(title, " ", "-")))
		}
	}
	for _, row := range p.common {
		if slices.Contains(rows, row) {
			common = append(common, "`--"+row.name+"`")
		}
	}
	rows = without(rows, p.common)
	if cmd.CommandPath() == "mcpraft upstreams set" {
		add, _, _ := cmd.Parent().Find([]string{"add"}) // if add is missing, the link test fails
		rest := without(rows, flagRows(add.LocalFlags()))
		for _, row := range without(rows, rest) {
			likeAdd = append(likeAdd, "`--"+row.name+"`")
		}
		rows = rest
	}
	p.table(rows)
	if len(common) > 0 {
		fmt.Fprintf(p, "\n[Common flags](../cli.md#common-flags): %s.\n", strings.Join(common, ", "))
	}
	if len(groups) > 0 {
		fmt.Fprintf(p, "\nThe command accepts the %s.\n", strings.Join(groups, " and the "))
	}
	if len(likeAdd) > 0 {
		fmt.Fprintf(p, "\nThese flags are the same as for [`add`](#mcpraft-upstreams-add): %s.\n", strings.Join(likeAdd, ", "))
	}
}

// table writes a table of flags, if there are any.
func (p *cliPage) table(rows []flagRow) {
	if len(rows) > 0 {
		p.WriteString("\n| Flag | Default | Description |\n| --- | --- | --- |\n")
	}
	for _, row := range rows {
		p.WriteString(row.markdown)
	}
}

// A flagRow describes a flag. Two rows are equal only if the flags have the same default and help text.
type flagRow struct{ name, markdown string }

// flagRows returns a row for each visible flag in set.
func flagRows(set *pflag.FlagSet) (rows []flagRow) {
	set.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		name, byDefault := strings.TrimSpace("--"+f.Name+" "+value), ""
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue) {
			byDefault = "`" + f.DefValue + "`"
		}
		rows = append(rows, flagRow{f.Name, fmt.Sprintf("| `%s` | %s | %s |\n", strings.ReplaceAll(name, "|", `\|`), byDefault, escapeMarkdown(usage))})
	})
	return rows
}

// without returns the rows that are not in omitted.
func without(rows, omitted []flagRow) []flagRow {
	return slices.DeleteFunc(slices.Clone(rows), func(row flagRow) bool { return slices.Contains(omitted, row) })
}
