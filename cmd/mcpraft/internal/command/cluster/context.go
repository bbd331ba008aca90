package cluster

import (
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
)

func newContextCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "context",
		Short: "Manage saved cluster connections",
		Long: `A context stores the admin API addresses and the token for one cluster. Commands
take the address and the token from the first available source: flags; MCPRAFT_ADDR and
MCPRAFT_TOKEN or MCPRAFT_TOKEN_FILE; the context (--context, MCPRAFT_CONTEXT, or the
current context); on a node, ` + cli.InstalledPath + `; or the default,
` + cli.DefaultAddr + ` without a token.

mcpraft dev saves the context "dev" automatically.`,
		Example: `  mcpraft context ls
  mcpraft context add prod --addr https://node-1.example:7441,https://node-2.example:7441 --token-file token
  mcpraft context use prod`,
	}
	cmd.AddCommand(newContextListCommand(a), newContextShowCommand(a), newContextUseCommand(a),
		newContextAddCommand(a), newContextRemoveCommand(a))
	return cmd
}

// A contextView is the displayed form of a context, without its token.
type contextView struct {
	Name      string   `json:"name"`
	Current   bool     `json:"current"`
	Addresses []string `json:"addresses"`
	Token     string   `json:"token"` // "saved" or "none"
	CAFile    string   `json:"ca_file,omitempty"`
	MCP       []string `json:"mcp,omitempty"`
}

func viewContext(c *cli.Contexts, name string) contextView {
	saved := c.Saved[name]
	v := contextView{Name: name, Current: name == c.Current, Addresses: saved.Addresses, Token: "none", CAFile: saved.CAFile, MCP: saved.MCP}
	if saved.Token != "" {
		v.Token = "saved"
	}
	return v
}

func newContextListCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "ls",
		Short:   "List the saved contexts",
		Example: `  mcpraft context ls`,
		RunE: func(*cobra.Command, []string) error {
			saved, err := a.LoadContexts()
			if err != nil {
				return err
			}
			views := []contextView{}
			for _, name := range saved.Names() {
				views = append(views, viewContext(saved, name))
			}
			return a.Show(views, func(p *cli.Page) {
				if len(views) == 0 {
					a.Note("no saved contexts; create one with mcpraft dev or mcpraft context add")
					return
				}
				var rows [][]string
				for _, v := range views {
					rows = append(rows, []string{v.Name, cli.TextIf(v.Current, "in use"), strings.Join(v.Addresses, ","), v.Token})
				}
				p.Table([]string{"NAME", "CURRENT", "ADDRESSES", "TOKEN"}, rows)
			})
		},
	}
}

func newContextShowCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "show [NAME]",
		Short: "Show a context (by default the current context)",
		Example: `  mcpraft context show
  mcpraft context show dev -o json`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: a.Completer(completeContexts),
		RunE: func(_ *cobra.Command, args []string) error {
			saved, err := a.LoadContexts()
			if err != nil {
				return err
			}
			name := cli.FirstNonEmpty(append(args, a.Flags.Context, a.Getenv("MCPRAFT_CONTEXT"), saved.Current)...)
			if name == "" {
				return fault.New(fault.NotFound, "no context is in use").
					WithHint("list contexts with mcpraft context ls, and select one with mcpraft context use NAME")
			}
			if _, err := saved.Get(name); err != nil {
				return err
			}
			v := viewContext(saved, name)
			return a.Show(v, func(p *cli.Page) {
				p.Fields([2]string{"name", v.Name},
					[2]string{"current", cli.YesNo(v.Current)},
					[2]string{"addresses", strings.Join(v.Addresses, ", ")},
					[2]string{"mcp", cli.FirstNonEmpty(strings.Join(v.MCP, ", "), "advertised by the nodes")},
					[2]string{"token", v.Token},
					[2]string{"ca file", cli.FirstNonEmpty(v.CAFile, "the system's certificates")},
					[2]string{"file", saved.Path()})
			})
		},
	}
}

func newContextUseCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:               "use NAME",
		Short:             "Set the current context",
		Example:           `  mcpraft context use dev`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.Completer(completeContexts),
		RunE: func(_ *cobra.Command, args []string) error {
			saved, err := a.LoadContexts()
			if err != nil {
				return err
			}
			if _, err := saved.Get(args[0]); err != nil {
				return err
			}
			saved.Current = args[0]
			if err := saved.Save(); err != nil {
				return err
			}
			return a.Show(viewContext(saved, args[0]), func(p *cli.Page) { p.Line("using context %s", args[0]) })
		},
	}
}

func newContextAddCommand(a *cli.App) *cobra.Command {
	var flags contextFlags
	cmd := &cobra.Command{
		Use:   "add NAME --addr HOST:PORT[,HOST:PORT…]",
		Short: "Add or replace a context",
		Long: `Save the connection settings for a cluster. The addresses come from --addr. The
token is read from a file ("-" is standard input) so that it does not appear on the
command line. The first context that you save becomes the current context.

MCP clients use the MCP addresses that the nodes advertise. If the nodes are behind
a load balancer, set its URL with --mcp.`,
		Example: `  mcpraft context add prod --addr https://node-1.example:7441 --token-file token --ca-file ca.crt
  mcpraft context add prod --addr https://node-1.example:7441 --mcp https://mcp.example --token-file token`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			if a.Flags.Addr == "" {
				return fault.New(fault.Invalid, "--addr is required").
					WithHint("add --addr HOST:PORT with a node's admin API address; preferably list several nodes, separated by commas")
			}
			c := cli.SavedContext{Addresses: strings.Split(a.Flags.Addr, ","), Token: a.Flags.Token}
			if err := flags.apply(a, &c); err != nil {
				return err
			}
			saved, err := a.LoadContexts()
			if err != nil {
				return err
			}
			saved.Saved[args[0]] = c
			saved.Current = cli.FirstNonEmpty(saved.Current, args[0])
			if err := saved.Save(); err != nil {
				return err
			}
			return a.Show(viewContext(saved, args[0]), func(p *cli.Page) {
				p.Line("saved context %s", args[0])
				if saved.Current != args[0] {
					a.Note("context %s is still in use; to switch: mcpraft context use %s", saved.Current, shell.Operands(args[0]))
				}
			})
		},
	}
	flags.add(cmd)
	return cmd
}

// contextFlags are the flags of the commands that save a context.
type contextFlags struct {
	tokenFile, caFile string
	mcp               []string
}

func (f *contextFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.tokenFile, "token-file", "", "`FILE` with the bearer token, - for standard input")
	cmd.Flags().StringSliceVar(&f.mcp, "mcp", nil, "base `URL` for MCP clients, such as a load balancer's URL (repeatable)")
	cmd.Flags().StringVar(&f.caFile, "ca-file", "", "`FILE` with CA certificates to trust (for MCP ports, in addition to the system's); addresses without a scheme then use https")
}

// apply sets the fields of c whose flags were given.
func (f *contextFlags) apply(a *cli.App, c *cli.SavedContext) (err error) {
	if f.mcp != nil {
		c.MCP = f.mcp
	}
	if f.caFile != "" { // later commands may run in other directories
		if c.CAFile, err = filepath.Abs(f.caFile); err != nil {
			return err
		}
	}
	if f.tokenFile != "" {
		c.Token, err = a.ReadToken(f.tokenFile)
	}
	return err
}

func newContextRemoveCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:               "rm NAME",
		Short:             "Remove a context and its saved token",
		Example:           `  mcpraft context rm old`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.Completer(completeContexts),
		RunE: func(cmd *cobra.Command, args []string) error {
			saved, err := a.LoadContexts()
			if err != nil {
				return err
			}
			former, err := saved.Get(args[0])
			if err != nil {
				return err
			}
			v := viewContext(saved, args[0])
			delete(saved.Saved, args[0])
			if v.Current {
				saved.Current = ""
			}
			if err := saved.Save(); err != nil {
				return err
			}
			endSignIn(cmd.Context(), a, former)
			return a.Show(v, func(p *cli.Page) { p.Line("removed context %s", args[0]) })
		},
	}
}

// completeContexts completes the names of saved contexts.
func completeContexts(a *cli.App, _ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	saved, err := a.LoadContexts()
	if err != nil || len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return saved.Names(), cobra.ShellCompDirectiveNoFileComp
}
