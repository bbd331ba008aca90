package keys

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newKeysRotateCommand(a *cli.App) *cobra.Command {
	var revoke, yes bool
	cmd := &cobra.Command{
		Use:   "rotate",
		Short: "Rotate the key ring and data keys now",
		Long: `Rotate the cluster's keys ahead of schedule (keys.rotation). Every node receives the new
key before it takes effect, one minute later. The old key remains valid for verification
and decryption for another week. API tokens stay valid.

If the keys were stolen, add --revoke. The new key then takes effect immediately, and all
earlier keys expire. This ends every MCP session, browser session and access token. Stored
secrets, API tokens and refresh tokens keep working, and so do open streams that use an
API token or a JWT. A node that cannot reach the leader uses the earlier keys until it
reconnects. If you have recreated a root key in a token or a KMS, first run mcpraft keys
test until it passes.

Each node that encrypts its disk creates a new data key immediately and re-encrypts its
files in the background. Run mcpraft status to see the progress. Root keys do not change.`,
		Example: `  mcpraft keys rotate
  mcpraft keys rotate --revoke`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				if revoke {
					return revokeKeys(ctx, a, c, yes)
				}
				receipt, info, err := c.RotateKeys(ctx, &adminapi.RotateKeysRequest{})
				if err != nil {
					return err
				}
				done := cli.NewChange(receipt, info)
				return a.Show(done, func(p *cli.Page) {
					p.Line("rotation started: the new key takes effect in one minute  revision %d  index %d", done.Revision, done.Index)
				})
			})
		},
	}
	cmd.Flags().BoolVar(&revoke, "revoke", false, "expire all earlier keys immediately, which ends every session")
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt of --revoke")
	return cmd
}

func revokeKeys(ctx context.Context, a *cli.App, c *adminapi.Client, yes bool) error {
	err := a.Confirm("revoke the cluster's keys, and end every MCP session, browser session and access token", "revoke", yes)
	if fault.Of(err) == fault.Invalid {
		return fault.As(err).WithHint("add --yes to confirm") // there is no --dry-run
	}
	if err != nil {
		return err
	}
	receipt, info, err := c.RotateKeys(ctx, &adminapi.RotateKeysRequest{Revoke: true})
	if err != nil {
		return err
	}
	done := cli.NewChange(receipt, info)
	if err := a.Show(done, func(p *cli.Page) {
		p.Line("replaced the key and revoked all earlier keys  revision %d  index %d", done.Revision, done.Index)
	}); err != nil {
		return err
	}
	a.Note("a node that cannot reach the leader still accepts the earlier keys; to check the nodes, run: mcpraft status")
	warnAfterRevocation(ctx, a, c)
	return nil
}

// warnAfterRevocation reports the nodes at which a replaced root key could still be of use.
func warnAfterRevocation(ctx context.Context, a *cli.App, c *adminapi.Client) {
	keys, err := c.Keys(ctx)
	if err != nil {
		a.Note("cannot check whether a replaced root key still decrypts a disk: %v; a user with the permission keys.show can check with: mcpraft keys show", err)
		return
	}
	for _, n := range keys.Nodes {
		if n.Problem != "" {
			a.Note("%s did not respond, so its key file and its disk were not checked; when it responds, run mcpraft keys show, and revoke again if its key file has a later key", n.Node)
		}
	}
	if slices.ContainsFunc(keys.Nodes, hasTokenOrKMS) {
		a.Note("if you recreated a key in a token or a KMS, and mcpraft keys test has not passed since, revoke again after it passes")
	}
	for _, note := range exposedDisks(&keys) {
		a.Note("%s", note)
	}
}

func hasTokenOrKMS(n adminapi.NodeKeys) bool {
	return slices.ContainsFunc(n.Roots, func(r adminapi.RootKey) bool { return r.Kind != "file" })
}
