package guardrails

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newTaintsCommand(a *cli.App) *cobra.Command {
	var pages cli.PageFlags
	cmd := &cobra.Command{
		Use:   "taints [USER]",
		Short: "List the callers that have taints",
		Long:  `List the taints of all callers, or of one user. USER is ISSUER#NAME or token/NAME.`,
		Example: `  mcpraft guardrails taints
  mcpraft guardrails taints alice@example.org`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				r := &adminapi.TaintsRequest{User: cli.FirstNonEmpty(args...), After: pages.After, Limit: pages.Limit}
				list, err := cli.ListPages(ctx, a, c.Taints, r, &r.After, &r.Limit)
				if err != nil {
					return err
				}
				a.LearnIssuerNames(ctx, c)
				return a.ShowPage(list.Next, list, func(p *cli.Page) {
					var rows [][]string
					for _, caller := range list.Items {
						for _, t := range caller.Taints {
							rows = append(rows, []string{p.User(caller.User), p.Client(caller.Client), t.Name, cli.FormatTime(t.Expires)})
						}
					}
					p.Table([]string{"USER", "CLIENT", "TAINT", "EXPIRES"}, rows)
				})
			})
		},
	}
	pages.Add(cmd, "CURSOR")
	return cmd
}

func newUntaintCommand(a *cli.App) *cobra.Command {
	var taint string
	cmd := &cobra.Command{
		Use:   "untaint USER",
		Short: "Remove the taints of a user",
		Long: `Remove taints from all clients of a user. USER is ISSUER#NAME or token/NAME. The untrusted
content can still be in a model's context, so ask the user to start a new conversation first.`,
		Example: `  mcpraft guardrails untaint alice@example.org
  mcpraft guardrails untaint alice@example.org --taint untrusted`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				removed, _, err := c.RemoveTaints(ctx, &adminapi.RemoveTaintsRequest{User: args[0], Taint: taint})
				if err != nil {
					return err
				}
				return a.Show(removed, func(p *cli.Page) {
					if what := cli.FirstNonEmpty(cli.Prefixed("taint ", taint), "taints"); removed.Callers == 0 {
						p.Line("%s has no %s", args[0], what)
					} else {
						p.Line("removed the %s from %s of %s", what, cli.Plural(int(removed.Callers), "client"), args[0])
					}
				})
			})
		},
	}
	cmd.Flags().StringVar(&taint, "taint", "", "remove only the taint with this `NAME`")
	return cmd
}
