package cluster

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// revokeMember runs cluster remove --revoke. It accepts a node that is not a member only with yes,
// because a mistyped name would otherwise look like a success.
func revokeMember(a *cli.App, cmd *cobra.Command, node string, yes, dryRun bool) error {
	return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
		plan, done := "would remove %s and revoke its certificates", "removed %s and revoked its certificates"
		if err := canSpare(ctx, c, node); fault.Of(err) == fault.NotFound {
			if !yes {
				return fault.As(err).WithHint("check the name with mcpraft cluster members; to revoke a node that was removed earlier, add --yes")
			}
			plan, done = "would revoke the certificates of %s, which is not a member", "revoked the certificates of %s, which is not a member"
		} else if err != nil {
			return err
		}
		if dryRun {
			done = plan
		} else if _, _, err := c.RemoveMember(ctx, &adminapi.RemoveMemberRequest{Node: node, Revoke: true}); err != nil {
			return err
		}
		view := struct {
			Node    string `json:"node"`
			Revoked bool   `json:"revoked"`
			DryRun  bool   `json:"dry_run,omitempty"`
		}{node, !dryRun, dryRun}
		return a.Show(view, func(p *cli.Page) { p.Line(done, node) })
	})
}
