package rootcmd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

// newManCommand returns a hidden command for packagers. It writes one manual page per top-level
// command, covering its subcommands.
func newManCommand(*cli.App) *cobra.Command {
	var date string
	cmd := &cobra.Command{
		Use:     "man DIR",
		Hidden:  true,
		Short:   "Write the help as manual pages",
		Example: `  mcpraft man /usr/local/share/man/man1`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return err
			}
			for _, c := range append(listed(cmd.Root()), cmd.Root()) {
				if err := os.WriteFile(filepath.Join(args[0], manName(c)+".1"), manPage(c, date), 0o644); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&date, "date", "", "`DATE` for the page footer")
	return cmd
}

// listed returns the subcommands that appear in the help of cmd.
func listed(cmd *cobra.Command) (subs []*cobra.Command) {
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			subs = append(subs, sub)
		}
	}
	return subs
}

func manName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

func manPage(cmd *cobra.Command, date string) []byte {
	var m manual
	fmt.Fprintf(&m, ".TH %s 1 %q %q\n.nh\n.ad l\n", roff(strings.ToUpper(manName(cmd))), date, "mcpraft "+cli.CurrentBuild().Version)
	fmt.Fprintf(&m, ".SH NAME\n%s \\- %s\n.SH DESCRIPTION\n", manName(cmd), roff(cmd.Short))
	m.describe(cmd)
	if cmd.HasParent() {
		m.below(cmd)
		m.WriteString(".SH SEE ALSO\n.BR mcpraft (1)\nlists the global flags and the exit codes.\n")
		return []byte(m.String())
	}
	m.WriteString(".SH COMMANDS\n")
	for _, sub := range listed(cmd) {
		fmt.Fprintf(&m, ".TP\n.BR %s (1)\n%s\n", roff(manName(sub)), roff(sub.Short))
	}
	return []byte(m.String())
}

// A manual builds a page in man(7) format.
type manual struct{ strings.Builder }

// below writes a section for each descendant of cmd.
func (m *manual) below(cmd *cobra.Command) {
	for _, sub := range listed(cmd) {
		fmt.Fprintf(m, ".SH %s\n", roff(sub.CommandPath()))
		m.describe(sub)
		m.below(sub)
	}
}

func (m *manual) describe(cmd *cobra.Command) {
	usage := cmd.UseLine()
	if cmd.HasAvailableSubCommands() {
		usage = cmd.CommandPath() + " COMMAND"
	}
	fmt.Fprintf(m, "\\fB%s\\fR\n", roff(usage))
	m.text(cli.FirstNonEmpty(cmd.Long, cmd.Short+"."))
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		name := "--" + f.Name
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		if !strings.Contains(" 0 0s false [] ", " "+f.DefValue+" ") && f.DefValue != "" {
			usage += " (default " + f.DefValue + ")"
		}
		fmt.Fprintf(m, ".TP\n\\fB%s\\fR \\fI%s\\fR\n%s\n", roff(name), roff(value), roff(usage))
	})
	if cmd.Example != "" {
		m.text("Examples:\n\n" + cmd.Example)
	}
}

// text writes filled paragraphs. Paragraphs with indented lines, such as tables and examples, are
// left unfilled.
func (m *manual) text(text string) {
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		if strings.Contains("\n"+paragraph, "\n ") {
			fmt.Fprintf(m, ".PP\n.nf\n%s\n.fi\n", roff(paragraph))
		} else {
			fmt.Fprintf(m, ".PP\n%s\n", roff(paragraph))
		}
	}
}

// roff escapes text so that lines are not parsed as requests and shell characters are not replaced
// with typographic ones.
func roff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, `"`, `\(dq`, "`", `\(ga`, "~", `\(ti`, "^", `\(ha`).Replace(text)
	return strings.ReplaceAll("\n"+text, "\n.", "\n\\&.")[1:]
}
