package cluster

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/savedfile"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newLoginCommand(a *cli.App) *cobra.Command {
	var flags contextFlags
	cmd := &cobra.Command{
		Use:   "login",
		Short: "Log in to a cluster with an API token",
		Long: `Verify an API token and save it in a context, which becomes the current context. On a terminal,
the command prompts for the token without showing it. Otherwise, it reads standard input.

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
			c.Token = savedfile.Trim(a.Flags.Token)
			if err := flags.apply(a, &c); err != nil {
				return err
			}
			if c.Token == "" {
				if c.Token, err = promptForToken(cmd.Context(), a, c.Addresses[0]); err != nil {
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
			noteTokenOverride(a)
			a.Issuers = me.Issuers
			result := struct {
				contextView
				Subject string `json:"subject"`
			}{viewContext(saved, name), me.Subject}
			return a.Show(result, func(p *cli.Page) { p.Line("logged in as %s; using context %s", p.WithIssuerName(me.Subject), name) })
		},
	}
	flags.add(cmd)
	return cmd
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
	target := cli.Target{Addresses: c.Addresses, Token: c.Token, CAFile: c.CAFile}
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
login. An API token stays valid until it expires; to invalidate it, run mcpraft token revoke.`,
		Example: `  mcpraft logout --context prod`,
		RunE: func(*cobra.Command, []string) error {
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
			c.Token = ""
			saved.Saved[name] = c
			if err := saved.Save(); err != nil {
				return err
			}
			noteTokenOverride(a)
			return a.Show(viewContext(saved, name), func(p *cli.Page) { p.Line("logged out of context %s", name) })
		},
	}
}
