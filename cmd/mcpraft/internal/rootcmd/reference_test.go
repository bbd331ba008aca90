package rootcmd

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the CLI reference")

const cliReferenceIntro = `# CLI reference

This page lists every command and flag, with the same text as the built-in help. For contexts,
output formats and scripting, see the [CLI guide](../guides/cli.md).

This page is generated from the command tree. To update it, run ` + "`make golden`" + `.

`

func TestCLIReferenceIsCurrent(t *testing.T) {
	const file = "../../../../docs/reference/cli.md"
	a, _, _ := clitest.NewApp()
	a.Flags.Output = outputOf(nil) // as Execute does, so that --output has its default
	got := cliReference(New(a))
	if *rewrite {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || got != string(want) {
		t.Errorf("%s is out of date (read error: %v); run: go test ./cmd/mcpraft/internal/rootcmd -run CLIReference -rewrite", file, err)
	}
}

func cliReference(root *cobra.Command) string {
	var p cliPage
	p.WriteString(cliReferenceIntro + "| Task | Commands |\n| --- | --- |\n")
	for _, group := range helpGroups {
		var links []string
		for _, name := range group.commands {
			links = append(links, fmt.Sprintf("[%s](#mcpraft-%[1]s)", name))
		}
		fmt.Fprintf(&p, "| %s | %s |\n", strings.TrimSuffix(group.title, ":"), strings.Join(links, ", "))
	}
	p.WriteString("\n## Overview\n")
	p.prose(root.Long)
	p.WriteString("\n## Global flags\n")
	p.flags(root.PersistentFlags())
	for _, cmd := range listed(root) {
		p.command(cmd, "##")
	}
	return p.String()
}

// A cliPage builds the CLI reference in Markdown.
type cliPage struct{ strings.Builder }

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
	p.flags(cmd.LocalFlags())
	if cmd.Example != "" {
		fmt.Fprintf(p, "\nExamples:\n\n```sh%s\n```\n", strings.ReplaceAll("\n"+cmd.Example, "\n  ", "\n"))
	}
	for _, sub := range listed(cmd) {
		p.command(sub, "###")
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

// flags writes a table of the visible flags in set, if it has any.
func (p *cliPage) flags(set *pflag.FlagSet) {
	header := "\n| Flag | Default | Description |\n| --- | --- | --- |\n"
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
		fmt.Fprintf(p, "%s| `%s` | %s | %s |\n", header, strings.ReplaceAll(name, "|", `\|`), byDefault, escapeMarkdown(usage))
		header = ""
	})
}
