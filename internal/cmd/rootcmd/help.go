package rootcmd

import (
	"bytes"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/internal/cmd/cli"
)

// fitHelp wraps help output to the terminal width. Output that is not a terminal is unchanged.
func fitHelp(a *cli.App, root *cobra.Command) {
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		width := cli.TerminalWidth(a.Stdout)
		if width == 0 {
			help(cmd, args)
			return
		}
		var page bytes.Buffer
		cmd.SetOut(&page)
		help(cmd, args)
		cmd.SetOut(a.Stdout)
		_, _ = io.WriteString(a.Stdout, flow(page.String(), width))
	})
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
