package access

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newSignInsCommand(a *cli.App) *cobra.Command {
	var read cli.ReadFlags
	var pages cli.PageFlags
	cmd := &cobra.Command{
		Use:   "sign-ins [USER]",
		Short: "List the clients that users have signed in",
		Long: `List the MCP clients and CLIs to which the gateway has issued tokens (see auth.sign_in in the
nodes' configuration). A client chooses its own name. Rules and audit events use the CLIENT ID.`,
		Example: `  mcpraft auth sign-ins
  mcpraft auth sign-ins alice@example.org`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			r := &adminapi.SignInsRequest{User: cli.FirstNonEmpty(args...), After: pages.After, Limit: pages.Limit}
			if r.ReadOptions, err = read.Options(cmd); err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				list, err := cli.ListPages(ctx, a, c.SignIns, r, &r.After, &r.Limit)
				if err != nil {
					return err
				}
				a.LearnIssuerNames(ctx, c)
				return a.ShowPage(list.Next, list, func(p *cli.Page) {
					p.Table([]string{"USER", "CLIENT", "CLIENT ID", "VALID FOR", "CREATED", "REFRESHED", "ID"}, cli.Map(list.Items, func(s adminapi.SignIn) []string {
						valid := cli.FirstNonEmpty(s.Endpoint, "all endpoints") + cli.TextIf(s.Admin, ", admin API")
						return []string{p.User(s.User), cli.FirstNonEmpty(s.ClientName, "-"), s.Client, valid, p.Age(s.Created), p.Age(s.Refreshed), s.ID}
					}))
				})
			})
		},
	}
	pages.Add(cmd, "ID")
	read.Add(cmd)
	return cmd
}

// A signOutResult is the result of auth sign-out.
type signOutResult struct {
	adminapi.SignedOut
	Connections *adminapi.RemovedConnections `json:"connections,omitempty"`
}

func newSignOutCommand(a *cli.App) *cobra.Command {
	var id string
	var connections, all bool
	cmd := &cobra.Command{
		Use:   "sign-out USER",
		Short: "End a user's sign-ins",
		Long: `End all sign-ins and browser sessions of a user, and delete the user's tokens from the identity
provider. The user's clients lose access on all nodes within a second, and their open streams end.
USER is an ID or a verified email address.

The user can sign in again; to prevent that, use mcpraft auth block. Without --all, a sign-out
does not affect API tokens or the identity provider's own JWTs.`,
		Example: `  mcpraft auth sign-out alice@example.org
  mcpraft auth sign-out alice@example.org --connections`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("id") && (id == "" || connections || all) {
				return cli.UsageError(cmd, errors.New("--id requires the ID of a sign-in, and cannot be used with --connections or --all"))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) (err error) {
				var result signOutResult
				if connections { // first, because users can sign themselves out
					removed, err := cli.RemoveConnections(ctx, c, nil, args[0])
					if result.Connections = &removed; err != nil {
						return err
					}
				}
				if result.SignedOut, _, err = c.SignOut(ctx, &adminapi.SignOutRequest{User: args[0], ID: id, All: all}); err != nil {
					return err
				}
				if result.Note != "" {
					defer a.Note("%s", result.Note)
				}
				return a.Show(result, func(p *cli.Page) {
					if p.Line("ended %s of %s", cli.Plural(int(result.Ended), "sign-in"), args[0]); connections {
						p.Line("removed %s", cli.Plural(int(result.Connections.Removed), "connection"))
					}
					if all {
						p.Line("ended the user's existing JWTs and API tokens")
					}
				})
			})
		},
	}
	cmd.Flags().StringVar(&id, "id", "", "end only the sign-in with this `ID`")
	cmd.Flags().BoolVar(&all, "all", false, "also end the identity provider's existing JWTs, and the API tokens that act as the user")
	cmd.Flags().BoolVar(&connections, "connections", false, "also disconnect the user's accounts from all MCP servers")
	return cmd
}
