package upstreams

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// maxLoginWait is how long the cluster accepts the response to a login.
const maxLoginWait = 10 * time.Minute

// loginFlags are the options of one login.
type loginFlags struct {
	catalog   bool
	noBrowser bool
	keyFile   string
	wait      time.Duration
}

func newUpstreamsLoginCommand(a *cli.App) *cobra.Command {
	var login loginFlags
	cmd := &cobra.Command{
		Use:   "login NAME",
		Short: "Connect your account to an MCP server",
		Long: `Connect your account to an MCP server that was added with --login or --personal-key. The
account belongs to the user of the CLI's token, so use the same user as in your MCP client.
For a shared login, an administrator connects the account that all users get.

An OAuth login opens a browser, with the command in $BROWSER if it is set. Over SSH, open the
printed URL on your own machine. The browser is then redirected to a page on 127.0.0.1 that
does not load; paste that page's URL into the terminal.

For an API key, the command prompts for the key, or reads it from --key-file or standard input.`,
		Example: `  mcpraft upstreams login notion
  mcpraft upstreams login notion --catalog
  mcpraft upstreams login desk --key-file key.txt`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.CompleteUpstreams,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				connected, err := login.run(ctx, a, c, args[0])
				if err != nil {
					return err
				}
				a.LearnIssuerNames(ctx, c)
				err = a.Show(connected, func(p *cli.Page) { p.Line("connected %s to %s", accountName(p, connected), args[0]) })
				if err != nil || !connected.Catalog {
					return err
				}
				said, err := listWithAccount(ctx, c, args[0])
				if err == nil {
					a.Note("%s", cli.EscapeLines(said))
				}
				return err
			})
		},
	}
	f := cmd.Flags()
	f.BoolVar(&login.catalog, "catalog", false, "also list the server's tools for all users with this account; for administrators")
	f.BoolVar(&login.noBrowser, "no-browser", false, "print the URL without opening a browser")
	f.StringVar(&login.keyFile, "key-file", "", "`FILE` that contains your API key")
	cli.DurationVar(f, &login.wait, "wait", maxLoginWait, "how long to wait for the login")
	return cmd
}

// run connects the caller's account to an upstream.
func (l *loginFlags) run(ctx context.Context, a *cli.App, c *adminapi.Client, alias string) (connected adminapi.Connection, err error) {
	connect := func(spec adminapi.ConnectSpec) error {
		connected, _, err = c.Connect(ctx, &adminapi.ConnectRequest{Alias: alias, ConnectSpec: spec})
		return err
	}
	if l.keyFile != "" {
		key, err := readSecret(a, l.keyFile)
		if err == nil {
			err = connect(adminapi.ConnectSpec{Key: key, Catalog: l.catalog})
		}
		return connected, err
	}
	callback, err := a.ListenForCallback("Your account is connected.")
	if err != nil {
		return connected, err
	}
	defer callback.Close()
	attempt, _, err := c.BeginLogin(ctx, &adminapi.BeginLoginRequest{Alias: alias, Port: callback.Port(), Catalog: l.catalog})
	if err != nil {
		return connected, err
	}
	if attempt.Mode == adminapi.LoginExchange { // it uses the caller's sign-in
		me, _, err := c.WhoAmI(ctx, new(adminapi.WhoAmIRequest))
		return adminapi.Connection{Upstream: alias, User: &me.User, State: adminapi.ConnectionOK, Catalog: l.catalog}, err
	}
	if attempt.Mode == adminapi.LoginKey {
		key, err := a.PromptSecret(ctx, "Your API key for "+alias+cli.TextIf(attempt.Basic, ", as USER:PASSWORD"))
		if err == nil && key == "" {
			err = fault.New(fault.Invalid, "cannot connect to %s: the API key is empty", alias).WithHint("enter your API key, or use --key-file FILE")
		}
		if err == nil {
			err = connect(adminapi.ConnectSpec{Key: key, Catalog: l.catalog})
		}
		return connected, err
	}
	waiting, cancel := context.WithTimeout(ctx, min(l.wait, maxLoginWait))
	defer cancel()
	err = callback.Await(waiting, a, cli.Browse{Subject: alias, URL: attempt.URL, PrintOnly: l.noBrowser}, func(response string) error {
		return connect(adminapi.ConnectSpec{Attempt: attempt.Attempt, Response: response})
	})
	if errors.Is(err, cli.ErrNoCallback) {
		err = fault.New(fault.Timeout, "the login at %s did not finish within %v", alias, min(l.wait, maxLoginWait)).
			WithHint("start the login again, and open the new URL")
	}
	return connected, err
}

// listWithAccount lists an upstream whose listing account has just been connected, and describes
// the result.
func listWithAccount(ctx context.Context, c *adminapi.Client, alias string) (string, error) {
	listed, _, err := c.RefreshUpstream(ctx, &adminapi.RefreshUpstreamRequest{Alias: alias})
	switch {
	case err != nil:
		return fmt.Sprintf("the cluster lists %s with this account; for the result, run: mcpraft upstreams show %[1]s", alias), nil //nolint:nilerr // needs another permission
	case listed.Error != "" && !listed.Partly():
		return "", fault.New(fault.Unreachable, "the account is stored, but %s cannot be listed with it: %s", alias, listed.Error).
			WithHint("check the account, and connect it again")
	}
	return fmt.Sprintf("%s responded: %s", alias, itemCounts(&listed)), nil
}

func newUpstreamsLogoutCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "logout NAME",
		Short: "Disconnect your account from an MCP server",
		Long: `Remove your tokens or API key for an MCP server from the cluster, and ask the provider to
revoke the tokens. For a shared login, an administrator disconnects the account of all users.`,
		Example:           `  mcpraft upstreams logout notion`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.CompleteUpstreams,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				result, _, err := c.Logout(ctx, &adminapi.LogoutRequest{Alias: args[0]})
				if err != nil {
					return err
				}
				return a.Show(result, func(p *cli.Page) {
					if result.Removed == 0 {
						p.Line("no account was connected to %s", args[0])
					} else {
						p.Line("disconnected from %s%s", args[0], cli.TextIf(result.Revoked > 0, "; the provider revoked the tokens"))
					}
				})
			})
		},
	}
}
