package cluster

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newConsoleCommand(a *cli.App) *cobra.Command {
	var print bool
	cmd := &cobra.Command{
		Use:   "console",
		Short: "Open the web console in a browser and sign in",
		Long: `Open a node's web console in a browser, signed in with the CLI's current token. Every node serves the console at
/console/ on its admin port. Use it to check status, try tools, and inspect upstreams, sessions, backups and access.

Anyone who opens the printed URL within a minute is signed in.`,
		Example: `  mcpraft console
  mcpraft console --print         # over SSH: open the URL manually`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				address, err := c.Console(ctx)
				if err != nil {
					return err
				}
				if !print && cli.IsTerminal(a.Stdout) && a.OpenBrowser(address) != nil {
					a.Note("cannot start a browser; open the URL manually")
				}
				return a.Show(map[string]string{"address": address}, func(p *cli.Page) { p.Line("%s", address) })
			})
		},
	}
	cmd.Flags().BoolVar(&print, "print", false, "print the URL without opening a browser")
	return cmd
}
