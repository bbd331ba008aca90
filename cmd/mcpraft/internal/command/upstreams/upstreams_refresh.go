package upstreams

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newUpstreamsRefreshCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "refresh NAME",
		Short: "List the tools, prompts and resources of an MCP server again",
		Long: `List the tools, prompts and resources of an MCP server now, update the catalog, and print the
number of items. Use this command if a server changes its lists without a notification.
Processes and sessions keep running. If the listing fails, the previous listing stays in use.`,
		Example:           `  mcpraft upstreams refresh search`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.CompleteUpstreams,
		RunE: func(cmd *cobra.Command, args []string) error {
			alias := args[0]
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				listed, info, err := c.RefreshUpstream(ctx, &adminapi.RefreshUpstreamRequest{Alias: alias})
				if err != nil {
					return cli.WithVirtualHint(ctx, c, alias, err)
				}
				if listed.Error != "" {
					return fault.New(fault.Unreachable, "cannot refresh upstream %s: %s", alias, listed.Error).
						WithHint("the cluster keeps retrying; for details, run: mcpraft upstreams show %s", alias).
						WithDetail("addr", info.Addr) // the node itself is reachable
				}
				result := struct {
					Alias string `json:"alias"`
					adminapi.Catalogue
				}{alias, listed}
				return a.Show(result, func(p *cli.Page) { p.Line("refreshed upstream %s: %s", alias, itemCounts(&listed)) })
			})
		},
	}
}
