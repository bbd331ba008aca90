package guardrails

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

var pending = record.ApprovalPending.String()

func newApprovalsCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "approvals",
		Short: "Allow or deny tool calls that wait for a person",
		Long: `Allow or deny the tool calls that a guardrail with --action approve holds. An approval
covers one call with exactly the arguments shown, and that call is sent at most once. You
cannot approve your own call, unless the guardrail has --by self.`,
		Example: `  mcpraft approvals ls
  mcpraft approvals show a-17`,
	}
	approvals := cli.Kind[adminapi.Approval]{
		Noun: "approval", Sample: "a-17",
		ShowHelp: cli.Help{Short: "Show an approval request with its exact arguments"},
		List: func(ctx context.Context, c *adminapi.Client, q cli.ListQuery) (adminapi.Page[adminapi.Approval], adminapi.Info, error) {
			return c.Approvals(ctx, &adminapi.ApprovalsRequest{State: pending, Limit: q.Limit}) // for completion
		},
		Get: func(ctx context.Context, c *adminapi.Client, id string, o adminapi.ReadOptions) (adminapi.Approval, adminapi.Info, error) {
			a.LearnIssuerNames(ctx, c)
			found, info, err := c.Approval(ctx, &adminapi.ApprovalRequest{ReadOptions: o, ID: id})
			found.Arguments = visibleJSON([]byte(found.Arguments)) // still escaped after jq -r
			return found, info, err
		},
		Name:   func(r adminapi.Approval) string { return r.ID },
		Detail: func(_ context.Context, _ *adminapi.Client, p *cli.Page, r adminapi.Approval) { showApproval(p, &r) },
	}
	show, allow, deny := approvals.ShowCommand(a), newAllowCommand(a), newDenyCommand(a)
	show.Use, allow.ValidArgsFunction, deny.ValidArgsFunction = "show ID", show.ValidArgsFunction, show.ValidArgsFunction
	cmd.AddCommand(newApprovalsListCommand(a), show, allow, deny)
	return cmd
}

func newApprovalsListCommand(a *cli.App) *cobra.Command {
	var pages cli.PageFlags
	var state string
	var all bool
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List approval requests",
		Long: `List the pending approval requests for your tools, oldest first, without their arguments.
--all includes the other states. A request is listed for up to a day after it has ended.`,
		Example: `  mcpraft approvals ls
  mcpraft approvals ls --state denied`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if all && cmd.Flags().Changed("state") {
				return cli.UsageError(cmd, errors.New("--all cannot be used with --state"))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				r := &adminapi.ApprovalsRequest{State: cli.TextIf(!all, state), After: pages.After, Limit: pages.Limit}
				list, err := cli.ListPages(ctx, a, c.Approvals, r, &r.After, &r.Limit)
				if err != nil {
					return err
				}
				a.LearnIssuerNames(ctx, c)
				return a.ShowPage(list.Next, list, func(p *cli.Page) {
					p.Table([]string{"ID", "STATE", "REQUESTER", "TOOL", "GUARDRAILS", "WAITS FOR", "AGE", "DEADLINE"}, cli.Map(list.Items, func(r adminapi.Approval) []string {
						return []string{r.ID, r.State, p.User(r.User), toolOf(&r), strings.Join(r.Guardrails, ","), waitsFor(&r), p.Age(r.Created), deadlineOf(&r)}
					}))
				})
			})
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "list requests in every state")
	cmd.Flags().StringVar(&state, "state", pending, "list requests in this `STATE`: pending, approved, used, denied, expired or canceled")
	pages.Add(cmd, "ID")
	return cmd
}

func toolOf(r *adminapi.Approval) string { return mcpconn.WireName(r.Server, r.Tool) }

// waitsFor returns who has yet to allow a pending call, or "".
func waitsFor(r *adminapi.Approval) string {
	var who []string
	if r.Missing > 0 {
		who = append(who, cli.Plural(int(r.Missing), cli.TextIf(r.Missing < r.Needed, "more ")+"approver"))
	}
	if r.AwaitsConfirm {
		who = append(who, "the requester")
	}
	return cli.TextIf(r.State == pending, strings.Join(who, " and "))
}

// deadlineOf returns the deadline for the decision or for the call, or "" if r has ended.
func deadlineOf(r *adminapi.Approval) string {
	state, _ := record.ParseApprovalState(r.State) // an unknown state is not active
	return cli.TextIf(state.Active(), cli.FormatTime(r.Expires))
}

func showApproval(p *cli.Page, r *adminapi.Approval) {
	fields := withValues(
		[2]string{"id", r.ID},
		[2]string{"state", r.State},
		[2]string{"requester", p.User(r.User)},
		[2]string{"client", p.Client(r.Client)},
		[2]string{"tool", toolOf(r)},
		[2]string{"guardrails", strings.Join(r.Guardrails, ", ")},
		[2]string{"requested", cli.FormatTime(r.Created)},
		[2]string{"waits for", waitsFor(r)},
		[2]string{"deadline", deadlineOf(r)},
	)
	for _, d := range r.Decisions {
		label := map[bool]string{true: "allowed by", false: "denied by"}[d.Allow]
		fields = append(fields, [2]string{label, p.User(d.By) + " at " + cli.FormatTime(d.At) + cli.Prefixed(": ", d.Reason)})
	}
	p.Fields(fields...)
	showJSON(p, "Arguments:", []byte(r.Arguments))
	if r.IdenticalSent != 0 {
		p.Line("\n%s an identical call was sent at %s", p.Paint(cli.Yellow, "warning:"), cli.FormatTime(r.IdenticalSent))
	}
}

func newAllowCommand(a *cli.App) *cobra.Command {
	spec := adminapi.DecisionSpec{Decision: adminapi.DecisionAllow}
	var yes bool
	cmd := &cobra.Command{
		Use:   "allow ID",
		Short: "Allow a call that waits for approval",
		Long: `Allow a call. In a terminal, the command shows the call and asks for confirmation. If the
client is still waiting, the call is sent immediately. Otherwise it is sent when the client
calls again with the same arguments.`,
		Example: `  mcpraft approvals allow a-17`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				if !yes && cli.IsTerminal(a.Stdin) {
					shown, err := confirmCall(ctx, a, c, args[0])
					if err != nil {
						return err
					}
					spec.Binding = cli.FirstNonEmpty(spec.Binding, shown)
				}
				return decide(ctx, a, c, args[0], spec)
			})
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	cmd.Flags().StringVar(&spec.Reason, "reason", "", "`TEXT` to record with the decision")
	cmd.Flags().StringVar(&spec.Binding, "binding", "", "allow only the call with this `BINDING`, from approvals show -o json")
	return cmd
}

// confirmCall shows a call and asks for confirmation. It returns the binding of the call that it
// showed, or "" if the caller is not allowed to read the call.
func confirmCall(ctx context.Context, a *cli.App, c *adminapi.Client, id string) (binding string, err error) {
	r, _, err := c.Approval(ctx, &adminapi.ApprovalRequest{ID: id})
	switch {
	case fault.Of(err) == fault.Forbidden:
		return "", a.Confirm("allow "+id+", which you cannot see without the permission approvals.get", id, false)
	case err != nil:
		return "", err
	case r.State != pending:
		return "", fault.New(fault.Precondition, "cannot allow %s: its state is %s", id, r.State).WithHint("for details, run: mcpraft approvals show %s", id)
	}
	p := a.NotePage()
	showApproval(p, &r)
	p.Line("")
	return r.Binding, a.Confirm("allow one call of "+toolOf(&r)+" by "+p.User(r.User), id, false)
}

func newDenyCommand(a *cli.App) *cobra.Command {
	spec := adminapi.DecisionSpec{Decision: adminapi.DecisionDeny}
	cmd := &cobra.Command{
		Use:   "deny ID",
		Short: "Deny a call, or withdraw an unused approval",
		Long: `Deny a pending call, or withdraw an approval that has not been used. One denial is final.
For 10 minutes, an identical call receives the same denial without a new request.`,
		Example: `  mcpraft approvals deny a-17 --reason 'wrong customer'`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error { return decide(ctx, a, c, args[0], spec) })
		},
	}
	cmd.Flags().StringVar(&spec.Reason, "reason", "", "`TEXT` for the requester and the model, up to 256 bytes")
	return cmd
}

func decide(ctx context.Context, a *cli.App, c *adminapi.Client, id string, spec adminapi.DecisionSpec) error {
	r, _, err := c.DecideApproval(ctx, &adminapi.DecideApprovalRequest{WriteOptions: cli.IdempotentWrite(), ID: id, DecisionSpec: spec})
	if err != nil {
		return err
	}
	return a.Show(r, func(p *cli.Page) {
		switch {
		case spec.Decision == adminapi.DecisionDeny:
			p.Line("denied %s (%s)", r.ID, toolOf(&r))
		case r.State == pending:
			p.Line("allowed %s (%s); it still waits for %s", r.ID, toolOf(&r), waitsFor(&r))
		default:
			p.Line("allowed %s (%s)%s", r.ID, toolOf(&r), cli.Prefixed("; the call can be sent once until ", deadlineOf(&r)))
		}
	})
}
