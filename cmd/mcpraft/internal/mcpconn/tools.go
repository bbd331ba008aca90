package mcpconn

import (
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcpclient"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Tool returns the tool's definition, fetching it if necessary.
func (f *Match) Tool(ctx context.Context) ([]byte, error) {
	if f.Item != nil {
		return f.Item, nil
	}
	var names []string
	err := f.List(ctx, mcp.ToolsList, "tools", func(item []byte) error {
		if cli.JSONString(item, "name") == f.Name {
			f.Item = slices.Clone(item)
		}
		names = append(names, WireName(f.alias, cli.JSONString(item, "name")))
		return nil
	})
	if err != nil || f.Item != nil {
		return f.Item, err
	}
	e := fault.New(fault.NotFound, "tool %[2]q not found among the tools available to you on server %[1]s", f.alias, f.Name)
	if len(names) == 0 {
		return nil, e.WithHint("the server lists no tools; to check its state, run: mcpraft upstreams show %s", f.alias)
	}
	const most = 10
	if len(names) > most {
		return nil, e.WithHint("the server has %d tools, such as %s; to list them, run: mcpraft tools ls %s", len(names), strings.Join(names[:most], ", "), f.alias)
	}
	return nil, e.WithHint("available tools: %s", strings.Join(names, ", "))
}

// WithTool runs f in a session where the named tool can be called.
func (g *Gateway) WithTool(ctx context.Context, c mcpclient.Config, name string, f func(context.Context, Match) error) error {
	return g.WithNamed(ctx, c, mcp.ToolsList, "tools", name, func(ctx context.Context, one Match) error {
		if one.Item == nil { // not listed at the aggregate endpoint
			if err := hiddenTool(ctx, g.Admin, name); err != nil {
				return err
			}
		}
		return f(ctx, one)
	})
}

// omittedToolError returns an error that explains why a virtual server omits a selected tool, or
// nil.
func omittedToolError(ctx context.Context, c *adminapi.Client, server, own string) error {
	v, _, err := c.Virtual(ctx, &adminapi.VirtualRequest{Name: server})
	if err != nil {
		return nil
	}
	for _, left := range v.Left {
		of, err := record.ParsePattern(left.Of)
		if err != nil {
			continue
		}
		named := cli.FirstNonEmpty(v.Items[left.Item].As, left.Name)
		if named == own || named == "" && of.Match(record.PatternTool, of.Server, own) {
			return fault.New(fault.NotFound, "%s is excluded from %s: %s", own, server, left.Why).
				WithHint("to list the included and excluded items, run: mcpraft virtual show %s", server)
		}
	}
	return nil
}

// hiddenTool returns an error that explains why the named tool is hidden or held. It returns nil if
// the tool is neither, or if the caller lacks permission to find out.
func hiddenTool(ctx context.Context, c *adminapi.Client, name string) error {
	server, own, _ := strings.Cut(name, "__")
	hidden := true
	list, err := ListTools(ctx, c, []string{server}, &hidden)
	if err != nil {
		return omittedToolError(ctx, c, server, own)
	}
	for _, t := range list {
		if v := t.Verdict; v.Why != "" && (t.Name == name || t.Own == own) {
			e := fault.New(fault.NotFound, "cannot use %s: %s", name, v.Why)
			if v.Next != "" {
				e = e.WithHint("run: %s", v.Next)
			}
			return e
		}
	}
	return nil
}

// ListTools lists the tools of the upstream in args, or of all upstreams. hidden is as in
// [adminapi.ToolsRequest].
func ListTools(ctx context.Context, c *adminapi.Client, args []string, hidden *bool) ([]adminapi.Tool, error) {
	return AllTools(ctx, c, adminapi.ToolsRequest{Server: cli.FirstNonEmpty(args...), Hidden: hidden})
}

// AllTools returns all pages of r.
func AllTools(ctx context.Context, c *adminapi.Client, r adminapi.ToolsRequest) ([]adminapi.Tool, error) {
	list := []adminapi.Tool{} // non-nil, to encode as []
	for r.Limit = adminapi.MaxListLimit; ; {
		page, _, err := c.Tools(ctx, &r)
		if err != nil {
			return nil, cli.WithVirtualHint(ctx, c, r.Server, err)
		}
		list = append(list, page.Items...)
		if r.After = page.Next; r.After == "" {
			return list, nil
		}
	}
}
