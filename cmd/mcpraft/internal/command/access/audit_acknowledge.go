package access

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newAuditAcknowledgeCommand(a *cli.App) *cobra.Command {
	var spec adminapi.AcknowledgeAuditSpec
	cmd := &cobra.Command{
		Use:   "acknowledge --reason TEXT",
		Short: "Record that missing blocks of the audit log are permanently lost",
		Long: `Record that the blocks now missing from the audit log are permanently lost, for example
after a restore without the original disks. Every member must respond.

Afterward, audit verify and audit export no longer fail because of these blocks. The loss
stays on record: each range gets an audit event, and audit verify lists it. Altered blocks
and later losses still fail verification. An acknowledgment cannot be withdrawn.`,
		Example: `  mcpraft audit acknowledge --dry-run
  mcpraft audit acknowledge --reason 'all disks lost; the events are in the SIEM'`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if spec.Reason == "" && !spec.DryRun {
				return cli.UsageError(cmd, errors.New("--reason is required"))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				done, err := c.AcknowledgeAudit(ctx, &spec)
				if err != nil {
					return err
				}
				return a.Show(done, func(p *cli.Page) {
					verb := "acknowledged"
					if done.DryRun {
						verb = "would acknowledge"
					}
					for _, l := range done.Losses {
						p.Line("%s the loss of blocks %d to %d of chain %s", verb, l.First, l.Last, l.Chain)
					}
					if len(done.Losses) == 0 {
						p.Line("no unacknowledged block is missing")
					}
				})
			})
		},
	}
	cmd.Flags().StringVar(&spec.Reason, "reason", "", "`TEXT` that is recorded with the loss")
	cmd.Flags().BoolVar(&spec.DryRun, "dry-run", false, "list the missing blocks and record nothing")
	return cmd
}
