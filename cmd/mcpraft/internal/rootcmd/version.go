package rootcmd

import (
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

func newVersionCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version of this binary",
		Example: `  mcpraft version
  mcpraft version -o json`,
		RunE: func(*cobra.Command, []string) error {
			b := cli.CurrentBuild()
			return a.Show(b, func(p *cli.Page) { p.Line("mcpraft %s (%s, %s)", b.Version, b.Platform, b.Go) })
		},
	}
}
