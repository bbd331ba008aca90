package access

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// changeFlags are the flags of commands that change rules.
type changeFlags struct{ dryRun, force bool }

func (f *changeFlags) add(cmd *cobra.Command) {
	cli.AddDryRun(cmd, &f.dryRun)
	cmd.Flags().BoolVar(&f.force, "force", false, "apply the change even if it locks you out or removes the last admin")
}

// expiryAfter returns the current time plus the duration lasts, or 0 (never) if the duration is 0.
func expiryAfter(lasts time.Duration) adminapi.Time {
	if lasts == 0 {
		return 0
	}
	return adminapi.TimeOf(time.Now().Add(lasts).Truncate(time.Second))
}

// roleFirst swaps the arguments if the user gave the subject before the role.
func roleFirst(args []string) []string {
	if len(args) == 2 && (args[0] == record.Anyone.String() || strings.ContainsAny(args[0], ":#")) && !strings.ContainsAny(args[1], ":#") {
		return []string{args[1], args[0]}
	}
	return args
}

func newGrantCommand(a *cli.App) *cobra.Command {
	var flags changeFlags
	var on, scopes []string
	var lasts time.Duration
	cmd := &cobra.Command{
		Use:   "grant ROLE SUBJECT…",
		Short: "Grant a role to users, groups or clients",
		Long: `Grant a role to users, groups or clients, on all of the role's resources or, with --on, a subset.
Existing access is retained with its own end, so --for and --scope apply only to what you add. The
grant takes effect immediately on every node, including in open sessions. For SUBJECT and RESOURCE,
see mcpraft auth --help.`,
		Example: `  mcpraft auth grant user group:corp#sales --on server/crm
  mcpraft auth grant user alice@example.org --on 'crm__delete_*' --for 8h
  mcpraft auth grant viewer group:corp#on-call`,
		Args:              cobra.MinimumNArgs(2),
		ValidArgsFunction: a.Completer(completeRoles),
		RunE: func(cmd *cobra.Command, args []string) error {
			args = roleFirst(args)
			if lasts < 0 {
				return cli.UsageError(cmd, fmt.Errorf("invalid --for %v: must not be negative", lasts))
			}
			to := adminapi.AccessChange{Add: true, DryRun: flags.dryRun, Force: flags.force}
			for _, subject := range args[1:] {
				to.Grants = append(to.Grants, adminapi.GrantSpec{
					Subject: subjectOf(subject), Role: args[0], On: cli.ExpandResources(on), Scopes: scopes, Expires: expiryAfter(lasts),
				})
			}
			return changeOfRules(a, cmd, to)
		},
	}
	f := cmd.Flags()
	f.StringArrayVar(&on, "on", nil, "limit the grant to these comma-separated `RESOURCES`")
	cli.DurationVar(f, &lasts, "for", 0, "revoke the grant after this `DURATION`, such as 8h")
	f.StringArrayVar(&scopes, "scope", nil, "limit the grant to tokens that have this `SCOPE` (repeatable)")
	flags.add(cmd)
	return cmd
}

func newRevokeCommand(a *cli.App) *cobra.Command {
	var flags changeFlags
	var on []string
	cmd := &cobra.Command{
		Use:   "revoke ROLE SUBJECT…",
		Short: "Revoke a role from users, groups or clients",
		Long: `Revoke a role entirely or, with --on, on some resources. A subject keeps any permission that it
has through another role or group. To check, run mcpraft auth can-i.`,
		Example: `  mcpraft auth revoke user group:corp#sales --on server/crm
  mcpraft auth revoke viewer group:corp#on-call`,
		Args:              cobra.MinimumNArgs(2),
		ValidArgsFunction: a.Completer(completeRoles),
		RunE: func(cmd *cobra.Command, args []string) error {
			args = roleFirst(args)
			to := adminapi.AccessChange{DryRun: flags.dryRun, Force: flags.force}
			for _, subject := range args[1:] {
				to.Remove.Grants = append(to.Remove.Grants, adminapi.RemovedGrant{Subject: subjectOf(subject), Role: args[0], On: cli.ExpandResources(on)})
			}
			return changeOfRules(a, cmd, to)
		},
	}
	cmd.Flags().StringArrayVar(&on, "on", nil, "revoke only on these comma-separated `RESOURCES`, written as they were granted; * is a grant without --on")
	flags.add(cmd)
	return cmd
}

func newBlockCommand(a *cli.App) *cobra.Command {
	var flags changeFlags
	var reason string
	var lasts time.Duration
	cmd := &cobra.Command{
		Use:   "block SUBJECT…",
		Short: "Block users or clients, regardless of their roles",
		Long: `Block users or OAuth clients from MCP and the admin API, regardless of their roles and the access
mode. Their open streams and running calls end within a second. Blocking a user also blocks the API
tokens that were created for or by that user, and the tokens that those tokens created.`,
		Example: `  mcpraft auth block bob@example.org --reason 'laptop stolen'
  mcpraft auth block client:corp#old-agent --for 2d
  mcpraft auth unblock bob@example.org`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if lasts < 0 {
				return cli.UsageError(cmd, fmt.Errorf("invalid --for %v: must not be negative", lasts))
			}
			to := adminapi.AccessChange{DryRun: flags.dryRun, Force: flags.force}
			for _, subject := range args {
				to.Blocks = append(to.Blocks, adminapi.BlockSpec{Subject: subjectOf(subject), Reason: reason, Until: expiryAfter(lasts)})
			}
			return changeOfRules(a, cmd, to)
		},
	}
	cmd.Flags().StringVar(&reason, "reason", "", "`TEXT` for other administrators")
	cli.DurationVar(cmd.Flags(), &lasts, "for", 0, "remove the block after this `DURATION`")
	flags.add(cmd)
	return cmd
}

func newUnblockCommand(a *cli.App) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:     "unblock SUBJECT…",
		Short:   "Unblock users or clients",
		Example: `  mcpraft auth unblock bob@example.org`,
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			to := adminapi.AccessChange{DryRun: dryRun, Remove: adminapi.AccessRemoval{Blocks: cli.Map(args, subjectOf)}}
			return changeOfRules(a, cmd, to)
		},
	}
	cli.AddDryRun(cmd, &dryRun)
	return cmd
}
