package rootcmd

import (
	"bytes"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

// allTopic is the argument of the help command that lists every command.
const allTopic = "all"

// addHelp adds the help command, and replaces the help of root with a short page.
func addHelp(a *cli.App, root *cobra.Command) {
	standard := root.HelpFunc()
	fullPage := func(cmd *cobra.Command) string {
		var page bytes.Buffer
		out := cmd.OutOrStdout()
		cmd.SetOut(&page)
		standard(cmd, nil)
		cmd.SetOut(out)
		var global []*pflag.Flag
		cmd.InheritedFlags().VisitAll(func(f *pflag.Flag) { global = append(global, f) })
		return strings.NewReplacer(
			"\nFlags:\n"+cmd.LocalFlags().FlagUsages(), flagSections(cmd),
			"\nGlobal Flags:\n"+cmd.InheritedFlags().FlagUsages(), flagSection("Global Flags", global),
		).Replace(page.String())
	}
	show := func(cmd *cobra.Command, page string) {
		if width := cli.TerminalWidth(a.Stdout); width != 0 {
			page = flow(page, width)
		}
		_, _ = io.WriteString(cmd.OutOrStdout(), page)
	}
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		switch {
		case cmd == root:
			show(cmd, firstPage(root))
		case cmd.CommandPath() == flagsFirst:
			show(cmd, withFlagsFirst(cmd, fullPage(cmd)))
		default:
			show(cmd, fullPage(cmd))
		}
	})

	root.InitDefaultHelpCmd()
	help, _, _ := root.Find([]string{"help"})
	help.Long = `Show the help of a command. "mcpraft help all" lists every command.`
	run, complete := help.Run, help.ValidArgsFunction
	help.Run = func(cmd *cobra.Command, args []string) {
		if !slices.Equal(args, []string{allTopic}) {
			run(cmd, args)
			return
		}
		root.InitDefaultHelpFlag()
		show(cmd, fullPage(root))
	}
	help.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		topics, directive := complete(cmd, args, typed)
		if len(args) == 0 && strings.HasPrefix(allTopic, typed) {
			topics = append(topics, cobra.CompletionWithDesc(allTopic, "List every command"))
		}
		return topics, directive
	}
}

// described matches a help line for a flag or command, up to the start of its description. It
// excludes examples with a trailing comment, because a wrapped comment would look like a command.
var described = regexp.MustCompile(`^ +\S+(?: \S+)* {2,}[^ #]`)

// minDescriptionWidth is the minimum width of a wrapped description.
const minDescriptionWidth = 20

// flow wraps lines longer than width. Overflow joins the next line of a paragraph, or is indented
// under a description. Examples are not wrapped, so that they can be copied.
func flow(page string, width int) string {
	var b strings.Builder
	rest := "" // overflow from the paragraph's previous line
	for line := range strings.Lines(page) {
		line = strings.TrimSuffix(line, "\n")
		prose := line != "" && line[0] != ' '
		if rest != "" && prose {
			line = rest + " " + line
		} else if rest != "" {
			b.WriteString(rest + "\n")
		}
		rest = ""
		indent := max(utf8.RuneCountInString(described.FindString(line))-1, 0)
		if !prose && (indent == 0 || width-indent < minDescriptionWidth) {
			b.WriteString(line + "\n")
			continue
		}
		whole := true
		for head, tail, long := cutLine(line, indent, width); long; head, tail, long = cutLine(line, indent, width) {
			b.WriteString(head + "\n")
			line, whole = strings.Repeat(" ", indent)+tail, false
		}
		if prose && !whole {
			rest = line
			continue
		}
		b.WriteString(line + "\n")
	}
	if rest != "" {
		b.WriteString(rest + "\n")
	}
	return b.String()
}

// cutLine splits a line longer than width at the last space that fits. long is false if the line
// fits or has no such space after the indent.
func cutLine(line string, indent, width int) (head, tail string, long bool) {
	text := []rune(line)
	if len(text) <= width {
		return line, "", false
	}
	for at := width; at > indent; at-- {
		if text[at] == ' ' {
			return string(text[:at]), string(text[at+1:]), true
		}
	}
	return line, "", false
}
