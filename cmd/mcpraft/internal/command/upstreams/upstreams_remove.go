package upstreams

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newUpstreamsRemoveCommand(a *cli.App) *cobra.Command {
	var ifRevision uint64
	var dryRun bool
	prompt := cli.Prompt{Required: true}
	cmd := &cobra.Command{
		Use:   "rm NAME",
		Short: "Remove an MCP server",
		Long: `Remove an MCP server and anything that add or set created only for it: its headers and
its users' accounts sealed in the cluster, and its command and environment variables in the
mcpraft dev command file.

If accounts are connected, the command asks for confirmation. It revokes their tokens at the
provider, which no restore undoes.

The review of its tools, its pin and its fixed arguments apply to the next server of that name.
To delete them, run tools forget.`,
		Example:           `  mcpraft upstreams rm search`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.CompleteUpstreams,
		RunE: func(cmd *cobra.Command, args []string) error {
			r := &adminapi.RemoveUpstreamRequest{WriteOptions: cli.IdempotentWrite(), Alias: args[0], Credentials: true}
			r.IfMatch = ifRevision
			prompt.Name = r.Alias
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				if dryRun {
					return previewRemoval(ctx, a, c, r)
				}
				return removeUpstream(ctx, a, c, r, prompt)
			})
		},
	}
	cmd.Flags().Uint64Var(&ifRevision, "if-revision", 0, "remove only if the upstream is at this `REVISION`")
	prompt.AddFlag(cmd)
	cli.AddDryRun(cmd, &dryRun)
	return cmd
}

func previewRemoval(ctx context.Context, a *cli.App, c *adminapi.Client, r *adminapi.RemoveUpstreamRequest) error {
	old, info, err := c.Upstream(ctx, &adminapi.UpstreamRequest{Alias: r.Alias})
	would, err := cli.DryRunChange("upstream "+r.Alias, old.Revision, r.IfMatch, info, err)
	if err != nil {
		return err
	}
	_, err = a.PreviewChange(ctx, c, r)
	switch {
	case fault.Of(err) == fault.Forbidden:
		// A dry run needs only the permission to read.
		a.Note("warning: cannot show the consequences: %s", fault.As(err).Message)
	case err != nil:
		return err
	}
	return a.Show(upstreamChange{r.Alias, would}, func(p *cli.Page) { p.Line("would remove upstream %s  revision %d", r.Alias, would.Revision) })
}

func removeUpstream(ctx context.Context, a *cli.App, c *adminapi.Client, r *adminapi.RemoveUpstreamRequest, prompt cli.Prompt) error {
	if err := a.ReviewChange(ctx, c, r, prompt); err != nil {
		return cli.WithVirtualHint(ctx, c, r.Alias, err)
	}
	old, _, unread := c.Upstream(ctx, &adminapi.UpstreamRequest{Alias: r.Alias})
	receipt, info, err := c.RemoveUpstream(ctx, r)
	if err != nil {
		return cli.WithVirtualHint(ctx, c, r.Alias, err)
	}
	if unread == nil {
		dropUnusedProgram(ctx, a, c, old, adminapi.UpstreamSpec{})
	}
	done := upstreamChange{r.Alias, cli.NewChange(receipt, info)}
	return a.Show(done, func(p *cli.Page) { p.Line("removed upstream %s  index %d", r.Alias, done.Index) })
}
