package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newLoginCommand(a *cli.App) *cobra.Command {
	var flags contextFlags
	var how loginMethod
	cmd := &cobra.Command{
		Use:   "login",
		Short: "Log in to a cluster with a browser or an API token",
		Long: `Log in, and save the token in a context, which becomes the current context.

If the cluster has auth.sign_in and standard input is a terminal, you sign in at your identity
provider in a browser, and later commands renew the token. Over SSH, open the printed URL on
your own machine. The browser is then redirected to a page on 127.0.0.1 that does not load;
paste that page's URL into the terminal.

Otherwise, the command prompts for an API token without showing it, or reads standard input.

Without --addr, the command logs in to the cluster of the context in use. With --addr, it
updates the context that has the address, or creates a context that is named after the address.
To choose the name, add --context. If the token is rejected, nothing is saved.`,
		Example: `  mcpraft login --token-file token
  mcpraft login --context prod --token-file token`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			saved, err := a.LoadContexts()
			if err != nil {
				return err
			}
			name, c, err := loginContext(a, saved)
			if err != nil {
				return err
			}
			former := c
			token, err := savedfile.ValueOf(a.Flags.Token)
			if err != nil {
				return fault.New(fault.Invalid, "invalid --token: %v", err)
			}
			c.SetToken(token)
			if err := flags.apply(a, &c); err != nil {
				return err
			}
			if how.browser && (how.token || c.Token != "") {
				return cli.UsageError(cmd, errors.New("--sso cannot be used with --with-token, --token or --token-file"))
			}
			if c.Token == "" {
				if err := how.obtainToken(cmd.Context(), a, &c); err != nil {
					return err
				}
			}
			me, err := verifyToken(cmd.Context(), a, c)
			if err != nil {
				return err
			}
			if saved, err = a.LoadContexts(); err != nil { // the file can change during the prompt
				return err
			}
			saved.Saved[name], saved.Current = c, name
			if err := saved.Save(); err != nil {
				return err
			}
			endSignIn(cmd.Context(), a, former)
			noteTokenOverride(a)
			a.Issuers = me.Issuers
			result := struct {
				contextView
				Subject string `json:"subject"`
			}{viewContext(saved, name), me.Subject}
			return a.Show(result, func(p *cli.Page) { p.Line("logged in as %s; using context %s", p.Subject(me.Subject), name) })
		},
	}
	flags.add(cmd)
	cmd.Flags().BoolVar(&how.browser, "sso", false, "sign in with a browser, even if standard input is not a terminal")
	cmd.Flags().BoolVar(&how.token, "with-token", false, "ask for an API token, even if the cluster offers a sign-in")
	cmd.Flags().BoolVar(&how.printOnly, "no-browser", false, "print the URL of the sign-in without opening a browser")
	return cmd
}

// A loginMethod holds the flags that choose between a browser and an API token.
type loginMethod struct{ browser, token, printOnly bool }

// obtainToken asks the user to sign in or to enter a token, and stores the result in c.
func (m loginMethod) obtainToken(ctx context.Context, a *cli.App, c *cli.SavedContext) (err error) {
	required := m.browser || m.printOnly && !m.token
	if required || !m.token && cli.IsTerminal(a.Stdin) {
		switch server, admin, err := findSignIn(ctx, c); {
		case err == nil && server != "":
			if len(c.MCP) == 0 { // most users are not allowed to list the nodes
				c.MCP = []string{server}
			}
			return signIn(ctx, a, c, server, admin, m.printOnly)
		case err != nil && (required || fault.Of(err) == fault.Invalid):
			return err
		case required:
			return fault.New(fault.Unsupported, "cannot log in with a browser: the cluster at %s has no auth.sign_in", admin).WithHint("use an API token, with --token-file FILE")
		}
	}
	c.Token, err = promptForToken(ctx, a, c.Addresses[0])
	return err
}

// endSignIn ends the sign-in of a context whose tokens were removed or replaced.
func endSignIn(ctx context.Context, a *cli.App, c cli.SavedContext) {
	if err := c.EndSignIn(ctx); err != nil {
		a.Note("cannot end the previous sign-in at %s: %v; to end it later, open %[1]s/connections", c.SignIn.URL, oauth.Reason(err))
	}
}

// loginContext returns the context that login updates or creates.
func loginContext(a *cli.App, saved *cli.Contexts) (name string, c cli.SavedContext, err error) {
	name = cli.FirstNonEmpty(a.Flags.Context, a.Getenv("MCPRAFT_CONTEXT"))
	addr := cli.FirstNonEmpty(a.Flags.Addr, a.Getenv("MCPRAFT_ADDR"))
	if addr == "" {
		name = cli.FirstNonEmpty(name, saved.Current)
		if c = saved.Saved[name]; len(c.Addresses) == 0 {
			err = fault.New(fault.Invalid, "cannot log in: no cluster is selected").
				WithHint("add --addr HOST:PORT with a node's admin API address")
		}
		return name, c, err
	}
	addrs, candidates := strings.Split(addr, ","), []string{name}
	if name == "" {
		candidates = append([]string{saved.Current}, saved.Names()...)
		name = strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(addrs[0], "http://"), "https://"), "/")
	}
	for _, candidate := range candidates {
		c := saved.Saved[candidate]
		known := cli.Target{Addresses: c.Addresses, CAFile: c.CAFile}
		urls := cli.Map(c.Addresses, known.URL)
		if !slices.ContainsFunc(addrs, func(addr string) bool { return !slices.Contains(urls, known.URL(addr)) }) {
			return candidate, c, nil
		}
	}
	return name, cli.SavedContext{Addresses: addrs}, nil
}

// promptForToken reads a token from standard input, without echo if that is a terminal.
func promptForToken(ctx context.Context, a *cli.App, addr string) (string, error) {
	const hint = "enter an API token, or use --token-file FILE; an administrator can create a token with mcpraft token create NAME"
	token, err := a.PromptSecret(ctx, "API token for "+addr)
	switch {
	case ctx.Err() != nil:
		return "", ctx.Err()
	case err != nil:
		return "", fault.New(fault.Invalid, "cannot read the token: %v", err).WithHint(hint)
	case token == "":
		return "", fault.New(fault.Invalid, "cannot log in: the token is empty").WithHint(hint)
	}
	return token, nil
}

// verifyToken returns the identity that the cluster of c assigns to the token of c.
func verifyToken(ctx context.Context, a *cli.App, c cli.SavedContext) (adminapi.Identity, error) {
	target := cli.Target{Addresses: c.Addresses, Token: c.Token, CAFile: c.CAFile, Dial: a.Dial}
	client, err := target.Client(a.Flags.Timeout, c.Addresses...)
	if err != nil {
		return adminapi.Identity{}, err
	}
	defer client.Close()
	me, _, err := client.WhoAmI(ctx, &adminapi.WhoAmIRequest{})
	if fault.Of(err) == fault.Unauthenticated {
		return me, fault.New(fault.Unauthenticated, "cannot log in to %s: %s", c.Addresses[0], fault.As(err).Message).
			WithHint("check that the token is complete and belongs to this cluster; an administrator can create a token with mcpraft token create NAME")
	}
	return me, target.Explain(err)
}

// noteTokenOverride warns if the environment has a token, which takes precedence over contexts.
func noteTokenOverride(a *cli.App) {
	for _, name := range []string{"MCPRAFT_TOKEN", "MCPRAFT_TOKEN_FILE"} {
		if a.Getenv(name) != "" {
			a.Note("%s is set, and commands use it instead of the context's token; to remove it, run: unset %s", name, name)
		}
	}
}

func newLogoutCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "logout",
		Short: "Remove the saved token from a context",
		Long: `Remove the token from the context in use. The context retains its addresses for the next
login. A sign-in with a browser also ends at the cluster. An API token stays valid until it
expires; to invalidate it, run mcpraft token revoke.`,
		Example: `  mcpraft logout --context prod`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			saved, err := a.LoadContexts()
			if err != nil {
				return err
			}
			name, _, _ := loginContext(a, saved) // a missing context is reported below
			c, ok := saved.Saved[name]
			if !ok {
				return fault.New(fault.NotFound, "cannot log out: no saved context is selected").
					WithHint("list the contexts with mcpraft context ls, and select a context with --context NAME")
			}
			former := c
			c.SetToken("")
			saved.Saved[name] = c
			if err := saved.Save(); err != nil {
				return err
			}
			endSignIn(cmd.Context(), a, former)
			noteTokenOverride(a)
			return a.Show(viewContext(saved, name), func(p *cli.Page) { p.Line("logged out of context %s", name) })
		},
	}
}
