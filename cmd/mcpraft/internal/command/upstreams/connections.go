package upstreams

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newConnectionsCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "connections",
		Short: "Manage the accounts that users have connected to MCP servers",
		Long: `Manage the accounts that users have connected to MCP servers with a login or an API key.
Their tokens and keys are sealed in the cluster and cannot be read back.`,
		Example: `  mcpraft connections ls`,
	}
	cmd.AddCommand(newConnectionsListCommand(a), newConnectionsRemoveCommand(a))
	return cmd
}

func accountName(p *cli.Page, c adminapi.Connection) string {
	if c.User == nil {
		return "the shared account"
	}
	return "the account of " + p.UserOr(*c.User, c.User.String())
}

func newConnectionsListCommand(a *cli.App) *cobra.Command {
	var read cli.ReadFlags
	var pages cli.PageFlags
	r := new(adminapi.ConnectionsRequest)
	cmd := &cobra.Command{
		Use:   "ls [NAME]",
		Short: "List the connected accounts of one or all MCP servers",
		Example: `  mcpraft connections ls notion
  mcpraft connections ls --user token/alice`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: a.CompleteUpstreams,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if r.ReadOptions, err = read.Options(cmd); err != nil {
				return err
			}
			r.Upstream, r.After, r.Limit = cli.FirstNonEmpty(args...), pages.After, pages.Limit
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				list, err := cli.ListPages(ctx, a, c.Connections, r, &r.After, &r.Limit)
				if err != nil {
					return err
				}
				a.LearnIssuerNames(ctx, c)
				return a.ShowPage(list.Next, list, func(p *cli.Page) {
					p.Table([]string{"UPSTREAM", "USER", "STATE", "CATALOG", "CREATED", "LAST USED", "REASON"}, cli.Map(list.Items, func(c adminapi.Connection) []string {
						user := "shared"
						if c.User != nil {
							user = p.UserOr(*c.User, c.User.String())
						}
						return []string{c.Upstream, user, c.State, cli.YesNo(c.Catalog), p.Age(c.Created), c.Used.Time().UTC().Format("2006-01-02"), cli.FirstNonEmpty(c.Reason, "-")}
					}))
				})
			})
		},
	}
	cmd.Flags().StringVar(&r.User, "user", "", "list only the accounts of this `USER`, such as alice@example.org or token/ci")
	pages.Add(cmd, "CURSOR")
	read.Add(cmd)
	return cmd
}

func newConnectionsRemoveCommand(a *cli.App) *cobra.Command {
	var user string
	var all, yes bool
	cmd := &cobra.Command{
		Use:   "rm [NAME]",
		Short: "Disconnect users' accounts",
		Long: `Remove the tokens or API keys of one user, or of all users of one MCP server, and ask the
providers to revoke the tokens. Without NAME, the user is disconnected from every server that
you administer. A user can connect again; to prevent that, use mcpraft auth block.`,
		Example: `  mcpraft connections rm notion --user token/alice
  mcpraft connections rm --user token/alice
  mcpraft connections rm notion --all`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: a.CompleteUpstreams,
		RunE: func(cmd *cobra.Command, aliases []string) error {
			switch {
			case all == (user != ""):
				return cli.UsageError(cmd, errors.New("specify either --user or --all"))
			case all && len(aliases) == 0:
				return cli.UsageError(cmd, errors.New("--all requires the name of an MCP server"))
			case all:
				if err := a.Confirm("disconnect all accounts from "+aliases[0], aliases[0], yes); fault.Of(err) == fault.Invalid {
					return fault.As(err).WithHint("add --yes to confirm; to see the accounts, run: mcpraft connections ls %s", aliases[0])
				} else if err != nil {
					return err
				}
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				total, err := cli.RemoveConnections(ctx, c, aliases, user)
				if err != nil {
					return err
				}
				return a.Show(total, func(p *cli.Page) {
					p.Line("removed %s%s", cli.Plural(int(total.Removed), "connection"), cli.TextIf(total.Revoked > 0, fmt.Sprintf(" (%d also revoked at the provider)", total.Revoked)))
				})
			})
		},
	}
	cmd.Flags().StringVar(&user, "user", "", "`USER` to disconnect, such as alice@example.org or token/ci")
	cmd.Flags().BoolVar(&all, "all", false, "disconnect all accounts from the server")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation of --all")
	return cmd
}
