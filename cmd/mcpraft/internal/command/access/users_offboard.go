package access

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newOffboardCommand(a *cli.App) *cobra.Command {
	var spec adminapi.OffboardSpec
	var yes bool
	cmd := &cobra.Command{
		Use:   "offboard USER",
		Short: "End a user's access, and remove what the user holds",
		Long: `Block a user and end all of the user's credentials, within a second on every node. Then remove
the user's direct grants, API tokens, approvals, tasks, MCP sessions and accounts at MCP servers.
The nodes stop the user's processes. The user's homes remain, and the command lists them.
API tokens that the user created for others remain, but the block stops them. Only mcpraft auth
unblock ends an offboarding; files and other blocks do not.

USER is an ID, a verified email address or a named user. The command shows its effects and asks for
confirmation. If the cleanup is unfinished, the exit code is 8; run the command again to resume.`,
		Example: `  mcpraft users offboard alice@example.org --dry-run
  mcpraft users offboard alice@example.org --reason 'left the company'`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				a.LearnIssuerNames(ctx, c)
				r := &adminapi.OffboardRequest{OffboardSpec: spec}
				if r.User = args[0]; !yes && !spec.DryRun {
					r.DryRun = true
					preview, _, err := c.Offboard(ctx, r)
					if err != nil {
						return err
					}
					p := a.NotePage()
					showOffboarded(p, &preview)
					if err := a.Confirm("offboard "+nameOf(p, preview.User), args[0], false); err != nil {
						return err
					}
					r.User, r.DryRun = preview.User.String(), false // the user who was shown
				}
				done, _, err := c.Offboard(ctx, r)
				if err != nil {
					return err
				}
				err = a.Show(done, func(p *cli.Page) {
					if showOffboarded(p, &done); done.DryRun {
						p.Line("dry run: nothing was changed")
					}
				})
				if err != nil || done.DryRun || len(done.Unfinished) == 0 {
					return err
				}
				a.Note("the user has no access, but the cleanup is unfinished; to resume it, run: mcpraft users offboard %s --yes", shell.Quote(args[0]))
				return cli.ExitDegraded
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&spec.Reason, "reason", "", "`TEXT` to record with the block")
	f.BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	f.BoolVar(&spec.Force, "force", false, "offboard even an ID that was never seen, yourself or the last administrator")
	cli.AddDryRun(cmd, &spec.DryRun)
	return cmd
}

// nameOf returns the name of a user, or else the ID.
func nameOf(p *cli.Page, user adminapi.Principal) string { return p.UserOr(user, user.String()) }

// showDiscardCommands prints the command that deletes the homes of each of a user's IDs.
func showDiscardCommands(p *cli.Page, homes []adminapi.UserHome) {
	commands := cli.Map(homes, func(home adminapi.UserHome) string { return home.Discard })
	for _, command := range slices.Compact(commands) {
		p.Line("to delete the homes permanently, run: %s", command)
	}
}

func showOffboarded(p *cli.Page, o *adminapi.Offboarded) {
	verb := "blocked"
	if o.DryRun {
		verb = "would block"
	}
	p.Line("%s %s, and end%s all credentials and browser sessions", verb, nameOf(p, o.User), cli.TextIf(!o.DryRun, "ed"))
	showRemoved(p, o)
}

// showRemoved prints what a user has lost or would lose, and what remains.
func showRemoved(p *cli.Page, o *adminapi.Offboarded) {
	var fields [][2]string
	add := func(label string, values ...string) {
		for _, value := range values {
			if value != "" {
				fields, label = append(fields, [2]string{label, p.WithIssuerName(value)}), ""
			}
		}
	}
	var counts []string
	for i, n := range []uint64{o.SignIns, o.Sessions, o.Tasks, o.Approvals} {
		if n > 0 {
			counts = append(counts, cli.Plural(int(n), []string{"sign-in", "MCP session", "task", "approval"}[i]))
		}
	}
	tense := func(planned, done string) string {
		return "  " + cli.FirstNonEmpty(cli.TextIf(o.DryRun, planned), done)
	}
	add(tense("end", "ended"), strings.Join(counts, ", "))
	add(tense("remove grants", "removed grants"), o.Grants...)
	add(tense("revoke API tokens", "revoked API tokens"), strings.Join(o.Tokens, ", "))
	add(tense("disconnect", "disconnected"), strings.Join(o.Connections, ", "))
	add(tense("stop API tokens", "stopped API tokens"), strings.Join(o.Stopped, ", "))
	add(tense("stop processes", "stopping processes"), cli.Map(o.Processes, func(process adminapi.UserProcess) string {
		return process.Upstream + " on " + process.Node
	})...)
	add(tense("retain homes", "retained homes"), cli.Map(o.Homes, func(home adminapi.UserHome) string {
		return home.Upstream + " on " + home.Node
	})...)
	add(tense("retain", "retained"), cli.Map(o.Retained, func(r adminapi.UserResource) string {
		return fmt.Sprintf("%s (%d): %s", r.Name, r.Count, r.Retained)
	})...)
	add("  still in files", o.Managed...)
	add("  unfinished", o.Unfinished...)
	p.Fields(fields...)
	showDiscardCommands(p, o.Homes)
	if len(o.Stopped) > 0 {
		p.Line("the user created the stopped tokens for others; to keep one working, run: mcpraft token rotate NAME")
	}
	for _, warning := range o.Warnings {
		p.Line("%s %s", p.Paint(cli.Yellow, "warning:"), warning)
	}
}

func newReleaseCommand(a *cli.App) *cobra.Command {
	var dryRun, yes bool
	cmd := &cobra.Command{
		Use:   "release ADDRESS",
		Short: "Let another user own an email address",
		Long: `Take an email address from the user who owns it. The first user who presents a verified address
owns it, so a reassigned address inherits no access. After a release, the rules that name the
address apply to its new owner: the latest other user who presented it, or else the next user.

With claims.subject: email, the address is also the user's ID. The command then ends the user's
credentials and disconnects the user's accounts first.`,
		Example: `  mcpraft users release alice@example.org --dry-run`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				a.LearnIssuerNames(ctx, c)
				r := &adminapi.ReleaseAddressRequest{Address: args[0], DryRun: dryRun || !yes}
				result, _, err := c.ReleaseAddress(ctx, r)
				if err == nil && !yes && !dryRun {
					showReleased(a.NotePage(), &result)
					if r.DryRun, err = false, a.Confirm("release "+result.Address, args[0], false); err == nil {
						result, _, err = c.ReleaseAddress(ctx, r)
					}
				}
				if err != nil {
					return err
				}
				return a.Show(result, func(p *cli.Page) {
					if showReleased(p, &result); dryRun {
						p.Line("dry run: nothing was changed")
					}
				})
			})
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	cli.AddDryRun(cmd, &dryRun)
	return cmd
}

func showReleased(p *cli.Page, r *adminapi.ReleasedAddress) {
	verb, to := "released", "the next user who presents it"
	if r.DryRun {
		verb = "would release"
	}
	if r.To != nil {
		to = p.User(*r.To)
	}
	p.Line("%s %s from %s to %s", verb, r.Address, p.User(r.From), to)
	for _, rule := range r.Rules {
		p.Line("  applies to the new owner: %s", p.WithIssuerName(rule))
	}
	if r.Removed != nil {
		showRemoved(p, r.Removed)
	}
}
