package upstreams

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newUpstreamsRestartCommand(a *cli.App) *cobra.Command {
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "restart NAME",
		Short: "Restart a stdio server, or reconnect to a remote MCP server",
		Long: `Restart the processes of a stdio server on every node. For other transports, reconnect.
The cluster then lists the server's tools, prompts and resources again.

A process first finishes its running calls, for up to 30 seconds or the server's
--failover-timeout. New calls wait for the new process.

The command reports the server's first response on standard error. That response does not
affect the exit code; to check the server in a script, run mcpraft upstreams test.`,
		Example:           `  mcpraft upstreams restart files`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.CompleteUpstreams,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				receipt, info, err := c.RestartUpstream(ctx, &adminapi.RestartUpstreamRequest{WriteOptions: cli.IdempotentWrite(), Alias: args[0]})
				if err != nil {
					return cli.WithVirtualHint(ctx, c, args[0], err)
				}
				done := upstreamChange{args[0], cli.NewChange(receipt, info)}
				err = a.Show(done, func(p *cli.Page) {
					p.Line("restarting upstream %s  revision %d  index %d", args[0], done.Revision, done.Index)
				})
				if err != nil {
					return err
				}
				return tryUpstream(ctx, a, c, args[0], done.Revision, wait)
			})
		},
	}
	addWaitFlag(a, cmd, &wait)
	return cmd
}
