package mcp

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcpclient"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func newResourcesCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "resources",
		Short: "List, read and watch the resources of MCP servers",
		Example: `  mcpraft resources ls
  mcpraft resources read demo demo://clock`,
	}
	cmd.AddCommand(newResourcesListCommand(a), newResourcesReadCommand(a), newResourcesWatchCommand(a))
	return cmd
}

// A resourceView is a resource or resource template in a list.
type resourceView struct {
	Upstream    string `json:"upstream"`
	URI         string `json:"uri,omitempty"`
	URITemplate string `json:"uri_template,omitempty"`
	Name        string `json:"name,omitempty"`
	MimeType    string `json:"mime_type,omitempty"`
	Description string `json:"description,omitempty"`
}

var resourceLists = []mcpconn.Listing{{Method: mcp.ResourcesList, Member: "resources"}, {Method: mcp.TemplatesList, Member: "resourceTemplates"}}

func newResourcesListCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "ls [SERVER]",
		Short: "List the resources of one or all MCP servers",
		Long: `List the resources of one MCP server or of all enabled servers, followed by resource
templates such as note://{name}. Unavailable servers are reported on standard error,
and the exit code is 8.`,
		Example:           `  mcpraft resources ls demo`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: a.CompleteServers,
		RunE: func(cmd *cobra.Command, args []string) error {
			return mcpconn.WithGateway(a, cmd, func(ctx context.Context, g *mcpconn.Gateway) error {
				return mcpconn.ShowLists(ctx, g, args, resourceLists,
					func(alias string, item []byte) resourceView {
						return resourceView{alias, cli.JSONString(item, "uri"), cli.JSONString(item, "uriTemplate"), cli.JSONString(item, "name"), cli.JSONString(item, "mimeType"), cli.JSONString(item, "description")}
					},
					[]string{"UPSTREAM", "URI", "TYPE", "DESCRIPTION"},
					func(r resourceView) []string {
						return []string{r.Upstream, cli.FirstNonEmpty(r.URI, r.URITemplate), r.MimeType, mcpconn.FirstLine(cli.FirstNonEmpty(r.Description, r.Name))}
					})
			})
		},
	}
}

func newResourcesReadCommand(a *cli.App) *cobra.Command {
	var to mcpconn.OutFile
	cmd := &cobra.Command{
		Use:   "read [UPSTREAM] URI",
		Short: "Read a resource",
		Long: `Read a resource by its URI on the MCP server, or by its URI at the aggregate
endpoint.

Text contents are printed as is, each starting on a new line. If standard output is not
a terminal, the output is byte for byte, and a resource that is a single image or blob
is written raw. --out writes binary contents to a file (further items to FILE-2, …) and
prints the text. If the resource has only text, --out writes the text to the file.`,
		Example: `  mcpraft resources read demo demo://clock
  mcpraft resources read files file:///logo.png --out logo.png
  mcpraft resources read gw://demo/demo://clock`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			upstream, uri := "", args[len(args)-1]
			if len(args) == 2 {
				upstream = args[0]
			}
			if err := to.Check(); err != nil {
				return err
			}
			return mcpconn.WithGateway(a, cmd, func(ctx context.Context, g *mcpconn.Gateway) error {
				return g.WithSession(ctx, upstream, mcpconn.ClientConfig(a), func(ctx context.Context, c *mcpclient.Client) error {
					params := fmt.Appendf(nil, `{"uri":%s}`, mcp.Quote(uri))
					result, err := c.Call(ctx, mcp.ResourcesRead, params)
					if refused, ok := errors.AsType[*fault.Error](err); ok && upstream == "" && refused.Hint == "" {
						return refused.WithHint("specify the upstream: mcpraft resources read UPSTREAM %s; to list upstreams and URIs, run: mcpraft resources ls", shell.Operands(uri))
					}
					if err != nil {
						return err
					}
					return mcpconn.ShowResult(a, result, "contents", to)
				})
			})
		},
	}
	to.Add(cmd)
	return cmd
}
