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

// learnIssuerNames lets a table show issuers by name. If it fails, the table shows their URLs.
func learnIssuerNames(ctx context.Context, a *cli.App, c *adminapi.Client) {
	if a.Flags.Output == cli.FormatTable {
		me, _, _ := c.WhoAmI(ctx, &adminapi.WhoAmIRequest{ReadOptions: adminapi.ReadOptions{Consistency: adminapi.Any}})
		a.Issuers = me.Issuers
	}
}

func accountName(p *cli.Page, c adminapi.Connection) string {
	if c.User == nil {
		return "the shared account"
	}
	return "the account of " + p.WithIssuerName(c.User.String())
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
				list, _, err := c.Connections(ctx, r)
				if err != nil {
					return err
				}
				learnIssuerNames(ctx, a, c)
				return a.ShowPage(list.Next, list, func(p *cli.Page) {
					p.Table([]string{"UPSTREAM", "USER", "STATE", "CATALOG", "CREATED", "LAST USED", "REASON"}, cli.Map(list.Items, func(c adminapi.Connection) []string {
						user := "shared"
						if c.User != nil {
							user = p.WithIssuerName(c.User.String())
						}
						return []string{c.Upstream, user, c.State, cli.YesNo(c.Catalog), cli.FormatAge(c.Created), c.Used.Time().UTC().Format("2006-01-02"), cli.FirstNonEmpty(c.Reason, "-")}
					}))
				})
			})
		},
	}
	cmd.Flags().StringVar(&r.User, "user", "", "list only the accounts of this `USER`, such as corp#alice or token/ci")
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
				total, err := removeConnections(ctx, c, aliases, user)
				if err != nil {
					return err
				}
				return a.Show(total, func(p *cli.Page) {
					p.Line("removed %s%s", cli.Plural(int(total.Removed), "connection"), cli.TextIf(total.Revoked > 0, fmt.Sprintf(" (%d also revoked at the provider)", total.Revoked)))
				})
			})
		},
	}
	cmd.Flags().StringVar(&user, "user", "", "`USER` to disconnect, such as corp#alice or token/ci")
	cmd.Flags().BoolVar(&all, "all", false, "disconnect all accounts from the server")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation of --all")
	return cmd
}

// removeConnections removes the connections of user, or of all users if user is empty. Without
// aliases, it removes them at every upstream.
func removeConnections(ctx context.Context, c *adminapi.Client, aliases []string, user string) (total adminapi.RemovedConnections, err error) {
	r := &adminapi.ConnectionsRequest{ReadOptions: adminapi.ReadOptions{Consistency: adminapi.Linearizable}, User: user, Limit: adminapi.MaxListLimit}
	for more := len(aliases) == 0; more; more = r.After != "" {
		page, _, err := c.Connections(ctx, r)
		if err != nil {
			return total, err
		}
		aliases, r.After = append(aliases, cli.Map(page.Items, func(c adminapi.Connection) string { return c.Upstream })...), page.Next
	}
	for _, alias := range aliases {
		for more := true; more; {
			removed, _, err := c.RemoveConnections(ctx, &adminapi.RemoveConnectionsRequest{Alias: alias, User: user, All: user == ""})
			if err != nil {
				return total, err
			}
			total.Removed, total.Revoked, more = total.Removed+removed.Removed, total.Revoked+removed.Revoked, removed.Removed == adminapi.MaxListLimit
		}
	}
	return total, nil
}
