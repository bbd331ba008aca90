package rootcmd

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
)

func TestHelpFlowsToTheWidthOfTheTerminal(t *testing.T) {
	const page = `One two three four five six seven eight nine ten
eleven twelve.

Thirteen.

Examples:
  mcpraft virtual put support --tools 'crm__*'
  mcpraft tools ls --all   # also what is hidden

Flags:
      --name NAME   NAME of the one that is meant here
`
	const want = `One two three four five six seven eight
nine ten eleven twelve.

Thirteen.

Examples:
  mcpraft virtual put support --tools 'crm__*'
  mcpraft tools ls --all   # also what is hidden

Flags:
      --name NAME   NAME of the one that
                    is meant here
`
	if got := flow(page, 42); got != want {
		t.Errorf("it is\n%s\nwant\n%s", got, want)
	}
}

// Only what is copied may be longer than a terminal is wide.
func TestNoHelpPageIsWiderThanATerminal(t *testing.T) {
	a, stdout, _ := clitest.NewApp()
	root := New(a)
	root.SetOut(stdout)
	clitest.WalkCommands(root, func(cmd *cobra.Command) {
		stdout.Reset()
		_ = cmd.Help()
		for line := range strings.Lines(flow(stdout.String(), 80)) {
			line = strings.TrimSuffix(line, "\n")
			if utf8.RuneCountInString(line) > 80 && !strings.Contains(cmd.Example+"  "+cmd.UseLine(), line) {
				t.Errorf("%s --help is wider than 80 characters:\n%s", cmd.CommandPath(), line)
			}
		}
	})
}
