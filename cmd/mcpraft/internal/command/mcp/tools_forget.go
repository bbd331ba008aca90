package mcp

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A forgetResult is the result of tools forget.
type forgetResult struct {
	Server string `json:"server"`
	cli.Change
}

func newToolsForgetCommand(a *cli.App) *cobra.Command {
	var yes, dryRun bool
	cmd := &cobra.Command{
		Use:   "forget SERVER",
		Short: "Delete a server's review, to reuse its name",
		Long: `Delete the approvals, rejections and known tool names of an MCP server, also after upstreams rm.
Use it if an unrelated server takes the name of an earlier server.

The server's current or next tool list counts as its first, so tools that were held or rejected
become available, unless the server has --pin everything. Rules that name the server remain.`,
		Example:           `  mcpraft tools forget demo --yes`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.CompleteUpstreams,
		RunE: func(cmd *cobra.Command, args []string) error {
			server := args[0]
			effect := "delete the review of " + server + ", and release its held and rejected tools"
			if dryRun {
				return a.Show(forgetResult{Server: server}, func(p *cli.Page) { p.Line("would %s", effect) })
			}
			if err := a.Confirm(effect, server, yes); err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				receipt, info, err := c.Judge(ctx, &adminapi.JudgeRequest{Alias: server, Forget: true})
				if err != nil {
					return cli.WithVirtualHint(ctx, c, server, err)
				}
				done := forgetResult{server, cli.NewChange(receipt, info)}
				return a.Show(done, func(p *cli.Page) { p.Line("deleted the review of %s  index %d", server, done.Index) })
			})
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "delete the review without prompting")
	cli.AddDryRun(cmd, &dryRun)
	return cmd
}
