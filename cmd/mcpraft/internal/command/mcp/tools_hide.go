package mcp

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// newToolsHideCommand returns the hide command, or unhide if hide is false.
func newToolsHideCommand(a *cli.App, hide bool) *cobra.Command {
	var servers []string
	cmd := &cobra.Command{
		Use:   "hide NAME…",
		Short: "Hide tools from all clients",
		Long: `Hide tools from all clients. Hidden tools cannot be listed or called at any endpoint,
including virtual servers and open sessions.

NAME is a tool name from tools ls. A wildcard (*) matches any text, anywhere in the server
name or tool name. Matching tools that appear later are also hidden.
Use mcpraft tools ls --all to list hidden tools, and mcpraft tools unhide to restore them.`,
		Example: `  mcpraft tools hide demo__count
  mcpraft tools hide 'crm__*_delete' '*__admin_*'
  mcpraft tools hide --server crm`,
		ValidArgsFunction: completeTools(a, !hide, 0),
		Args:              cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, server := range servers {
				args = append(args, mcpconn.WireName(server, "*"))
			}
			if len(args) == 0 {
				return cli.UsageError(cmd, fmt.Errorf("specify tool names, or a server with --server"))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error { return hideTools(ctx, a, c, args, hide) })
		},
	}
	if !hide {
		cmd.Use, cmd.Short = "unhide NAME…", "Make hidden tools visible to clients again"
		cmd.Long = `Make hidden tools visible to clients again. NAME works as in tools hide, and the latest
command wins: after hide 'crm__*' and unhide crm__search, clients see only the search tool
of crm. Use mcpraft tools ls --all to list hidden tools.`
		cmd.Example = `  mcpraft tools unhide demo__count
  mcpraft tools unhide 'crm__search_*'
  mcpraft tools unhide --server crm`
	}
	cmd.Flags().StringArrayVar(&servers, "server", nil, "apply to all tools of the upstream with this `NAME`; repeatable")
	_ = cmd.RegisterFlagCompletionFunc("server", cli.ForFlag(a.CompleteUpstreams))
	return cmd
}

// A hidingChange is the result of hide and unhide.
type hidingChange struct {
	Tools     int      `json:"tools"`
	Unmatched []string `json:"unmatched,omitempty"`
	cli.Change
}

func hideTools(ctx context.Context, a *cli.App, c *adminapi.Client, names []string, hide bool) error {
	asked := make(map[string]bool) // servers already checked
	for _, name := range names {
		server, own, _ := strings.Cut(name, "__")
		if asked[server] || strings.ContainsAny(server, "*/") {
			continue
		}
		asked[server] = true
		if err := ofVirtual(ctx, c, server, own); err != nil {
			return err
		}
	}
	r := &adminapi.HideToolsRequest{WriteOptions: cli.IdempotentWrite(), Tools: names, Show: !hide}
	done, info, err := c.HideTools(ctx, r)
	if err != nil {
		return err
	}
	said := "hidden"
	if !hide {
		said = "unhidden"
	}
	result := hidingChange{done.Tools, done.Unmatched, cli.NewChange(done.Receipt, info)}
	err = a.Show(result, func(p *cli.Page) { p.Line("%s: %s  index %d", said, cli.Plural(done.Tools, "tool"), info.Index) })
	if err != nil {
		return err
	}
	for _, name := range done.Unmatched {
		if a.NoteUnchecked(ctx, c, name) {
			continue
		}
		if hide {
			a.Note("no tool currently matches %s; matching tools that appear later will be hidden", name)
		} else {
			a.Note("no tool currently matches %s", name)
		}
	}
	if hide && len(done.Unmatched) > 0 {
		a.Note("to undo this, run: mcpraft tools unhide %s", shell.Operands(done.Unmatched...))
	}
	return nil
}

// ofVirtual returns an error if server is a virtual server, because only upstream tools can be
// hidden.
func ofVirtual(ctx context.Context, c *adminapi.Client, server, own string) error {
	v, _, err := c.Virtual(ctx, &adminapi.VirtualRequest{Name: server})
	if err != nil { // no such virtual server, or no permission to read it
		return nil
	}
	e := fault.New(fault.Invalid, "%s is a virtual server: use the upstream names of its tools instead", server)
	for _, shown := range v.Shown {
		if shown.Kind == "tool" && shown.Name == own {
			return e.WithHint("the upstream name of this tool is %s; to remove it from %s only, see mcpraft virtual put --help",
				mcpconn.WireName(shown.Server, shown.Own), server)
		}
	}
	return e.WithHint("to list the upstream names, run: mcpraft virtual show %s", server)
}
