package apply

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// RevertCommand returns the command that belongs under audit.
func RevertCommand(a *cli.App) *cobra.Command {
	var r adminapi.RevertRequest
	var window time.Duration
	var yes, confirmed bool
	send := func(cmd *cobra.Command, dryRun bool) error {
		return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
			r.DryRun = dryRun
			plan, info, err := c.Revert(ctx, &r)
			if fault.Of(err) == fault.OutcomeUnknown {
				fault.As(err).Hint = "either all objects were reverted or none; run the command again"
			}
			if err != nil {
				return err
			}
			r.Plan = plan.Digest
			if plan.Impact != nil {
				a.LearnIssuerNames(ctx, c)
			}
			if confirmed {
				// The user has just seen them.
				plan.Consequences = nil
			}
			return (&result{plan, info.Index, info.Timeline}).show(a, dryRun)
		})
	}
	cmd := &cobra.Command{
		Use:   "revert ID",
		Short: "Undo one configuration change",
		Long: `Undo the configuration change that an audit event belongs to. All objects that the change wrote
get their old values together, or none does. A revert is a change too, so it can be reverted.

Each step needs the same permissions as the equivalent command. The command fails if an object has
changed again, belongs to files, or needs a secret or a value that the audit log lacks. It never
restores a token or a connected account, and never ends an offboarding.

In a terminal, the command shows the plan and its consequences, and asks for confirmation.`,
		Example: `  mcpraft audit ls --changes --since 1h
  mcpraft audit revert s-17 --dry-run`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if r.ID, r.Impact = args[0], adminapi.DurationOf(window); r.Impact <= 0 && cmd.Flags().Changed("impact") {
				return cli.UsageError(cmd, errors.New("--impact must be a positive duration, such as 30d"))
			}
			if r.DryRun || r.Impact > 0 {
				return send(cmd, true)
			}
			if !yes && cli.IsTerminal(a.Stdin) && a.Flags.Output != cli.FormatJSON && a.Flags.Output != cli.FormatYAML {
				if err := send(cmd, true); err != nil {
					return err
				}
				if err := a.Confirm("make these changes", r.ID, false); err != nil {
					return err
				}
				confirmed = true
			}
			return send(cmd, false)
		},
	}
	f := cmd.Flags()
	cli.AddDryRun(cmd, &r.DryRun)
	cli.DurationVar(f, &window, "impact", 0, "like --dry-run, and show who would lose access that they used in this `DURATION`")
	f.StringVar(&r.Plan, "plan", "", "revert only if the plan has this `DIGEST`, as printed by --dry-run")
	f.BoolVar(&r.Force, "force", false, "allow locking yourself out, disconnecting accounts, serving held or rejected definitions, sending a stored key to another origin, and references to missing objects")
	f.BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return cmd
}
