package upstreams

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// newUpstreamsSwitchCommand returns the enable command, or disable if on is false.
func newUpstreamsSwitchCommand(a *cli.App, on bool) *cobra.Command {
	word, short := "enable", "Enable a disabled MCP server"
	if !on {
		word, short = "disable", "Disable an MCP server without removing it"
	}
	return &cobra.Command{
		Use:               word + " NAME",
		Short:             short,
		Example:           `  mcpraft upstreams ` + word + ` search`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.CompleteUpstreams,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				done, changed, err := switchUpstream(ctx, a, c, args[0], on)
				if err != nil {
					return err
				}
				return a.Show(done, func(p *cli.Page) {
					if !changed {
						p.Line("upstream %s is already %sd  revision %d", args[0], word, done.Revision)
						return
					}
					p.Line("%sd upstream %s  revision %d  index %d", word, args[0], done.Revision, done.Index)
				})
			})
		},
	}
}

// switchUpstream enables or disables an upstream. It preserves all other fields, including
// concurrent changes.
func switchUpstream(ctx context.Context, a *cli.App, c *adminapi.Client, alias string, on bool) (_ upstreamChange, changed bool, _ error) {
	u, info, err := c.Upstream(ctx, &adminapi.UpstreamRequest{Alias: alias})
	if err != nil || u.Disabled == !on {
		return upstreamChange{alias, cli.Change{Revision: u.Revision, Index: info.Index, Timeline: info.Timeline}}, false, err
	}
	receipt, info, err := patchUpstream(ctx, c, alias, cli.FieldPatch{"disabled": !on}, 0)
	if err == nil && !on {
		noteAll(a, u.Dependents.Warnings)
	}
	return upstreamChange{alias, cli.NewChange(receipt, info)}, true, err
}
