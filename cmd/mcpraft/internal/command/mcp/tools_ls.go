package mcp

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/fsm/record"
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
	var r adminapi.ToolsRequest
	cmd := &cobra.Command{
		Use:   "ls [SERVER]",
		Short: "List the tools of one or all MCP servers",
		Long: `List the tools of one MCP server or of all enabled servers, using their names at the
aggregate endpoint. Servers with a stale or missing catalog are reported on standard
error, and the exit code is 8. SERVER can also be a virtual server.

--as lists the tools that another user sees. --all adds the missing tools, each with its
state, the reason and the next step. --size estimates how many tokens of model context the
tools use, per server, or per tool if you specify SERVER.`,
		Example: `  mcpraft tools ls
  mcpraft tools ls demo -o json
  mcpraft tools ls --as alice@example.org --all
  mcpraft tools ls --size`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: a.CompleteServers,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch r.Server = cli.FirstNonEmpty(args...); {
			case all && size:
				return cli.UsageError(cmd, fmt.Errorf("--all cannot be used with --size: hidden tools use no tokens"))
			case size:
				return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error { return sizeTools(ctx, a, c, r) })
			case all || r.As+r.Group != "":
				return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error { return listVerdicts(ctx, a, c, r, all) })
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
				missing, _ := mcpconn.ListTools(ctx, g.Admin, args, new(true)) // without permission, omit the note
				noteMissing(a, missing)
				return nil
			})
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "include the missing tools, with the reasons")
	cmd.Flags().StringVar(&r.As, "as", "", "list the tools of `WHO`: a user as in auth can-i, or token/NAME")
	cmd.Flags().StringVar(&r.Group, "group", "", "list the tools of a member of `GROUP`; with --as, it replaces the user's groups")
	cmd.Flags().BoolVar(&size, "size", false, "estimate how many tokens of model context the tools use")
	return cmd
}

// noteMissing counts the tools that a list omits, by state.
func noteMissing(a *cli.App, tools []adminapi.Tool) {
	counts := make(map[string]int)
	for _, t := range tools {
		if !t.Verdict.Listed {
			counts[cmp.Or(t.Verdict.State, "other")]++
		}
	}
	for _, state := range slices.Sorted(maps.Keys(counts)) {
		a.Note("%s not listed; use --all to see why", cli.Plural(counts[state], state+" tool"))
	}
}

func isMissing(t adminapi.Tool) bool { return t.Verdict.State != "" && !t.Verdict.Listed }

// listVerdicts prints the tools of r with the node's verdicts. Unless all is set, it omits the missing tools.
func listVerdicts(ctx context.Context, a *cli.App, c *adminapi.Client, r adminapi.ToolsRequest, all bool) error {
	list, err := listWithLastSeen(ctx, a, c, r)
	if err != nil {
		return err
	}
	if r.As+r.Group != "" {
		noteCallerAndServers(ctx, a, c, r)
	}
	if !all {
		noteMissing(a, list)
		list = slices.DeleteFunc(list, isMissing)
	}
	return a.Show(list, func(p *cli.Page) {
		p.Table([]string{"NAME", "STATE", "DETAILS"}, cli.Map(list, func(t adminapi.Tool) []string {
			details := cli.FirstNonEmpty(cli.VerdictText(t.Verdict), mcpconn.FirstLine(cli.FirstNonEmpty(t.Description, t.Title)))
			return []string{t.Name, cmp.Or(t.Verdict.State, "unknown"), details}
		}))
	})
}

// noteCallerAndServers reports what no row can show: a user who was never seen, and servers whose tools are unknown.
func noteCallerAndServers(ctx context.Context, a *cli.App, c *adminapi.Client, r adminapi.ToolsRequest) {
	if r.As != "" && !strings.HasPrefix(r.As, "token/") {
		spec := adminapi.ExplainSpec{Permission: record.MayCallTools, As: &adminapi.Somebody{User: r.As}}
		if e, _, _ := c.Explain(ctx, &adminapi.ExplainRequest{ExplainSpec: spec}); e.Warning != "" { // the notes are optional
			a.Note("warning: %s", e.Warning)
		}
	}
	page, _, _ := c.Upstreams(ctx, &adminapi.UpstreamsRequest{States: true, Limit: adminapi.MaxListLimit})
	for _, u := range page.Items {
		unlisted := u.Transport != record.TransportClient && (u.Catalogue == nil || u.Catalogue.Bytes == 0)
		if (unlisted || u.Status.Level == adminapi.ProblemFail) && (r.Server == "" || r.Server == u.Alias) {
			a.Note("the state of upstream %s is %q, so tools can be missing or fail; run: mcpraft upstreams show %[1]s", u.Alias, u.Status.State)
		}
	}
}

// listWithLastSeen is like mcpconn.AllTools, and includes the upstreams that run in their clients.
func listWithLastSeen(ctx context.Context, a *cli.App, c *adminapi.Client, r adminapi.ToolsRequest) ([]adminapi.Tool, error) {
	list, err := mcpconn.AllTools(ctx, c, r)
	if err != nil {
		return nil, err
	}
	var seen, omitted []string
	for _, alias := range cli.ClientUpstreams(ctx, c, strings.Fields(r.Server)...) {
		if one := r; r.Server == "" {
			one.Server = alias
			more, _ := mcpconn.AllTools(ctx, c, one) // on error, the server is reported as omitted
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

// A serverSize is the model context cost of a server's tools.
type serverSize struct {
	Server string `json:"server"`
	Tools  int    `json:"tools"`
	Tokens int    `json:"tokens"`
}

// sizeTools prints the token cost of visible tools, largest first. It lists each upstream, or each
// tool of r.Server.
func sizeTools(ctx context.Context, a *cli.App, c *adminapi.Client, r adminapi.ToolsRequest) error {
	r.Hidden = new(false)
	tools, err := listWithLastSeen(ctx, a, c, r)
	if err != nil {
		return err
	}
	tools = slices.DeleteFunc(tools, isMissing)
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
	if r.Server != "" {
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
