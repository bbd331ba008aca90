package access

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newUsersCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "users",
		Short: "Find users by name, and offboard them",
		Long: `Find users, see what they hold, and offboard them. A user comes from an identity provider, or is a
named user: the person in mcpraft token create --for NAME.

USER is an ID (ISSUER#SUBJECT), a verified email address or a named user. Commands that change
nothing also accept any user's name. See docs/guides/users.md for details.`,
		Example: `  mcpraft users ls alice`,
	}
	cmd.AddCommand(newUsersListCommand(a), newUsersShowCommand(a), newOffboardCommand(a), newReleaseCommand(a))
	return cmd
}

func newUsersListCommand(a *cli.App) *cobra.Command {
	var read cli.ReadFlags
	var pages cli.PageFlags
	cmd := &cobra.Command{
		Use:   "ls [WORD...]",
		Short: "List or search users",
		Long: `List the users who have authenticated, and the named users, sorted by name. With WORDs, list only
the users whose name, username, email address or subject contains every word. LAST SEEN can be an
hour behind, and is not recorded for named users. Users whom SCIM has provisioned, and who have
never authenticated, come last.`,
		Example: `  mcpraft users ls
  mcpraft users ls alice`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, words []string) (err error) {
			r := &adminapi.UsersRequest{Query: strings.Join(words, " "), After: pages.After, Limit: pages.Limit}
			if r.ReadOptions, err = read.Options(cmd); err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				list, err := cli.ListPages(ctx, a, c.Users, r, &r.After, &r.Limit)
				if err != nil {
					return err
				}
				a.LearnIssuerNames(ctx, c)
				return a.ShowPage(list.Next, list, func(p *cli.Page) {
					p.Table([]string{"ID", "NAME", "EMAIL", "GROUPS", "STATE", "LAST SEEN"}, cli.Map(list.Items, func(u adminapi.User) []string {
						return []string{idOf(p, u.User), cli.FirstNonEmpty(u.Name, u.Username), emailOf(&u), abbreviateList(p, u.Groups), u.State, p.Age(u.LastSeen)}
					}))
				})
			})
		},
	}
	pages.Add(cmd, "CURSOR")
	read.Add(cmd)
	return cmd
}

// idOf returns the ID of a user. Page.UserID would show a named user as a token.
func idOf(p *cli.Page, user adminapi.Principal) string { return p.WithIssuerName(user.String()) }

// emailOf returns a user's address, and why rules by address do not apply to the user.
func emailOf(u *adminapi.User) string {
	switch {
	case u.Email == "" || u.OwnsEmail:
		return u.Email
	case u.EmailVerified:
		return u.Email + " (conflict)"
	}
	return u.Email + " (unverified)"
}

func newUsersShowCommand(a *cli.App) *cobra.Command {
	var read cli.ReadFlags
	cmd := &cobra.Command{
		Use:   "show USER",
		Short: "Show a user's access, clients, tokens, accounts, homes and failed calls",
		Long: `Show a user's identity, roles, clients, API tokens, accounts, processes and homes, and the tool
calls that did not succeed in the last 24 hours. The roles follow from the groups in the user's
newest token, or in the SCIM directory. The output omits what you are not allowed to list.`,
		Example: `  mcpraft users show alice@example.org`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			r := &adminapi.UserRequest{User: args[0]}
			if r.ReadOptions, err = read.Options(cmd); err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				u, _, err := c.User(ctx, r)
				if err != nil {
					return err
				}
				a.LearnIssuerNames(ctx, c)
				return a.Show(u, func(p *cli.Page) { showUser(p, &u) })
			})
		},
	}
	read.Add(cmd)
	return cmd
}

func showUser(p *cli.Page, u *adminapi.UserProfile) {
	state := u.State
	if b := u.Block; b != nil {
		state += " by " + p.User(b.By) + " at " + cli.FormatTime(b.At) + cli.Prefixed(": ", b.Reason)
	}
	when := func(t adminapi.Time) string { return cli.TextIf(t != 0, cli.FormatTime(t)) }
	p.Fields(slices.DeleteFunc([][2]string{
		{"name", u.Name},
		{"username", u.Username},
		{"email", emailOf(&u.User)},
		{"id", idOf(p, u.User.User)},
		{"state", state},
		{"directory", provisioningOf(u.Provisioning)},
		{"groups", groupsOf(u.Groups, u.Provisioning)},
		{"restricted as", strings.Join(u.RestrictingGroups, ", ")},
		{"first seen", when(u.FirstSeen)},
		{"last seen", when(u.LastSeen)},
		{"signed out", when(u.SignedOut)},
		{"tokens revoked", when(u.Revoked)},
	}, func(f [2]string) bool { return f[1] == "" })...)
	for _, remark := range u.Remarks {
		p.Line("\n%s %s", p.Paint(cli.Yellow, "note:"), remark)
	}
	if u.EmailOwner != nil {
		p.Line("\n%s %s belongs to %s, so grants to the address do not apply to this user", p.Paint(cli.Yellow, "warning:"), u.Email, p.UserID(*u.EmailOwner))
		p.Line("if the address was reassigned, run: mcpraft users release %s", shell.Quote(p.WithIssuerName("email:"+u.User.User.Issuer+"#"+u.Email)))
	}
	section := func(title, field string, n int) bool {
		p.Line("\n%s%s", p.Paint(cli.Bold, title+":"), cli.TextIf(n == 0, cli.FirstNonEmpty(cli.TextIf(len(u.Incomplete[field]) > 0, " unknown"), " none")))
		for _, reason := range u.Incomplete[field] {
			p.Line("%s %s", p.Paint(cli.Yellow, "incomplete:"), reason)
		}
		return n > 0
	}
	if section("Roles", "roles", len(u.Roles)) {
		showHolders(p, "GRANTED TO", u.Roles)
	}
	if section("Clients", "sign_ins", len(u.SignIns)) {
		p.Table([]string{"CLIENT", "CLIENT ID", "CREATED", "REFRESHED", "ID"}, cli.Map(u.SignIns, func(s adminapi.SignIn) []string {
			return []string{s.ClientName, s.Client, p.Age(s.Created), p.Age(s.Refreshed), s.ID}
		}))
	}
	if section("API tokens", "tokens", len(u.Tokens)) {
		p.Table([]string{"NAME", "FOR", "ROLES", "EXPIRES"}, cli.Map(u.Tokens, func(t adminapi.Token) []string {
			return []string{t.Name, p.User(t.User), tokenRoles(p, t), p.Expiry(t.Expires)}
		}))
	}
	if section("Accounts", "connections", len(u.Connections)) {
		p.Table([]string{"UPSTREAM", "STATE", "CREATED"}, cli.Map(u.Connections, func(c adminapi.Connection) []string {
			return []string{c.Upstream, c.State, p.Age(c.Created)}
		}))
	}
	if section("Processes", "processes", len(u.Processes)) {
		p.Table([]string{"UPSTREAM", "NODE"}, cli.Map(u.Processes, func(process adminapi.UserProcess) []string {
			return []string{process.Upstream, process.Node}
		}))
	}
	if section("Homes", "homes", len(u.Homes)) {
		p.Table([]string{"UPSTREAM", "NODE"}, cli.Map(u.Homes, func(home adminapi.UserHome) []string {
			return []string{home.Upstream, home.Node}
		}))
		showDiscardCommands(p, u.Homes)
	}
	if section("Other resources", "resources", len(u.Resources)) {
		p.Table([]string{"KIND", "COUNT"}, cli.Map(u.Resources, func(r adminapi.UserResource) []string {
			return []string{r.Name, strconv.FormatUint(r.Count, 10)}
		}))
	}
	if section("Problems in the last 24 hours", "problems", len(u.Problems)) {
		p.Table([]string{"EVENT", "AGE", "TOOL", "STATUS", "CAUSE"}, cli.Map(u.Problems, func(r adminapi.AuditRow) []string {
			c := summaryOf(&r)
			return []string{r.ID, p.Age(adminapi.TimeOf(r.Timestamp)), c.Name, c.Status, c.Summary}
		}))
	}
}
