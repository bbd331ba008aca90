package mcp

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A toolView is one entry in a tool list.
type toolView struct {
	Name        string `json:"name"`
	Title       string `json:"title,omitempty"`
	Description string `json:"description,omitempty"`
}

func newToolsListCommand(a *cli.App) *cobra.Command {
	var all, size bool
	cmd := &cobra.Command{
		Use:   "ls [SERVER]",
		Short: "List the tools of one or all MCP servers",
		Long: `List the tools of one MCP server or of all enabled servers, using their names at the
aggregate endpoint. Servers with a stale or missing catalog are reported on standard
error, and the exit code is 8. SERVER can also be a virtual server.

--all includes hidden tools and who hid them. --size estimates how many tokens of model
context the tools use, per server, or per tool if you specify SERVER.`,
		Example: `  mcpraft tools ls
  mcpraft tools ls demo -o json
  mcpraft tools ls --all
  mcpraft tools ls --size`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: a.CompleteServers,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case all && size:
				return cli.UsageError(cmd, fmt.Errorf("--all cannot be used with --size: hidden tools use no tokens"))
			case all:
				return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error { return listAllTools(ctx, a, c, args) })
			case size:
				return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error { return sizeTools(ctx, a, c, args) })
			}
			return mcpconn.WithGateway(a, cmd, func(ctx context.Context, g *mcpconn.Gateway) error {
				err := mcpconn.ShowNamed(ctx, g, args, mcp.ToolsList, "tools",
					func(item []byte) toolView {
						return toolView{cli.JSONString(item, "name"), cli.JSONString(item, "title"), cli.JSONString(item, "description")}
					},
					[]string{"NAME", "DESCRIPTION"},
					func(t toolView) []string {
						return []string{t.Name, mcpconn.FirstLine(cli.FirstNonEmpty(t.Description, t.Title))}
					})
				if err != nil || a.Flags.Output != cli.FormatTable {
					return err
				}
				hidden := true
				left, _ := mcpconn.ListTools(ctx, g.Admin, args, &hidden) // without permission, omit the notes
				held, withheld := 0, 0
				for _, t := range left {
					if t.Hidden == nil && t.OverrideWithholds != "" {
						withheld++
					} else if t.Hidden == nil && t.Held {
						held++
					}
				}
				if withheld > 0 {
					a.Note("%s withheld by an override; use --all to see why", cli.Plural(withheld, "tool"))
				}
				if n := len(left) - held - withheld; n > 0 {
					a.Note("%s not listed; use --all to list everything", cli.Plural(n, "hidden tool"))
				}
				if held > 0 {
					a.Note("%s held for approval; to review, run: mcpraft tools review", cli.Plural(held, "tool"))
				}
				return nil
			})
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "include hidden tools and who hid them")
	cmd.Flags().BoolVar(&size, "size", false, "estimate how many tokens of model context the tools use")
	return cmd
}

// listAllTools prints the tools, including hidden ones, of the upstream in args or of all
// upstreams.
func listAllTools(ctx context.Context, a *cli.App, c *adminapi.Client, args []string) error {
	list, err := listWithLastSeen(ctx, a, c, args, nil)
	if err != nil {
		return err
	}
	return a.Show(list, func(p *cli.Page) {
		var rows [][]string
		for _, t := range list {
			rows = append(rows, []string{t.Name, hiddenBy(p, t), mcpconn.FirstLine(cli.FirstNonEmpty(t.Description, t.Title))})
		}
		p.Table([]string{"NAME", "HIDDEN BY", "DESCRIPTION"}, rows)
	})
}

// listWithLastSeen is like mcpconn.ListTools, and includes the upstreams that run in their clients.
func listWithLastSeen(ctx context.Context, a *cli.App, c *adminapi.Client, args []string, hidden *bool) ([]adminapi.Tool, error) {
	list, err := mcpconn.ListTools(ctx, c, args, hidden)
	if err != nil {
		return nil, err
	}
	var seen, omitted []string
	for _, alias := range cli.ClientUpstreams(ctx, c, args...) {
		if len(args) == 0 {
			more, _ := mcpconn.ListTools(ctx, c, []string{alias}, hidden) // on error, the server is reported as omitted
			list = append(list, more...)
		}
		if slices.ContainsFunc(list, func(t adminapi.Tool) bool { return t.Server == alias }) {
			seen = append(seen, alias)
		} else {
			omitted = append(omitted, alias)
		}
	}
	a.NoteLastSeen(seen)
	a.NoteOmitted(omitted)
	return list, nil
}

// hiddenBy describes who hid a tool and when, or that it is held. It returns "" for a visible tool.
func hiddenBy(p *cli.Page, t adminapi.Tool) string {
	switch {
	case t.Hidden != nil:
		return fmt.Sprintf("%s, %s ago", p.UserOr(t.Hidden.By, t.Hidden.By.String()), cli.FormatAge(t.Hidden.At))
	case t.OverrideWithholds != "":
		return "override: " + t.OverrideWithholds
	case t.Withheld:
		return "incompatible: see mcpraft upstreams show " + t.Server
	case t.Held:
		return "held: see mcpraft tools review"
	default:
		return ""
	}
}

// A serverSize is the model context cost of a server's tools.
type serverSize struct {
	Server string `json:"server"`
	Tools  int    `json:"tools"`
	Tokens int    `json:"tokens"`
}

// sizeTools prints the token cost of visible tools, largest first. It lists each upstream, or each
// tool of the upstream in args.
func sizeTools(ctx context.Context, a *cli.App, c *adminapi.Client, args []string) error {
	tools, err := listWithLastSeen(ctx, a, c, args, new(bool))
	if err != nil {
		return err
	}
	slices.SortStableFunc(tools, func(a, b adminapi.Tool) int { return cmp.Compare(b.Tokens, a.Tokens) })
	servers := []serverSize{} // non-nil, to encode as []
	tokens := 0
	for _, t := range tools {
		tokens += t.Tokens
		i := slices.IndexFunc(servers, func(s serverSize) bool { return s.Server == t.Server })
		if i < 0 {
			i, servers = len(servers), append(servers, serverSize{Server: t.Server})
		}
		servers[i].Tools++
		servers[i].Tokens += t.Tokens
	}
	slices.SortStableFunc(servers, func(a, b serverSize) int { return cmp.Compare(b.Tokens, a.Tokens) })
	if len(args) > 0 {
		err = a.Show(tools, func(p *cli.Page) {
			p.Table([]string{"NAME", "TOKENS"}, cli.Map(tools, func(t adminapi.Tool) []string { return []string{t.Name, strconv.Itoa(t.Tokens)} }))
		})
	} else {
		err = a.Show(servers, func(p *cli.Page) {
			p.Table([]string{"SERVER", "TOOLS", "TOKENS"}, cli.Map(servers, func(s serverSize) []string {
				return []string{s.Server, strconv.Itoa(s.Tools), strconv.Itoa(s.Tokens)}
			}))
		})
	}
	if err == nil {
		a.Note("total: %s, about %d tokens (bytes of name, description and inputSchema, divided by 4)", cli.Plural(len(tools), "tool"), tokens)
	}
	return err
}

// completeTools returns a function that completes the names of visible tools, or of hidden tools if
// hidden is set. most limits the number of arguments; 0 means no limit.
func completeTools(a *cli.App, hidden bool, most int) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if most > 0 && len(args) >= most {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return a.Complete(cmd, func(ctx context.Context, c *adminapi.Client) ([]string, error) {
			list, _, err := c.Tools(ctx, &adminapi.ToolsRequest{Hidden: &hidden, After: typed, Limit: adminapi.MaxListLimit})
			return cli.Map(list.Items, func(t adminapi.Tool) string { return t.Name }), err
		})
	}
}
