package mcp

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcpclient"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A searchResult is one search result from find_tools.
type searchResult struct {
	Name        string          `json:"name"`
	Description string          `json:"description,omitempty"`
	ReadOnly    bool            `json:"read_only"`
	InputSchema json.RawMessage `json:"inputSchema,omitempty"`
}

// maxSearchResults is the maximum number of search results.
const maxSearchResults = 20

func newToolsFindCommand(a *cli.App) *cobra.Command {
	var limit int
	var server string
	cmd := &cobra.Command{
		Use:   "find WORDS…",
		Short: "Search for tools by keyword",
		Long: `Search for tools by describing what you want to do. The best matches come first. English
keywords work best, and synonyms help. Clients can use the same search: see --tools in
mcpraft connect.`,
		Example: `  mcpraft tools find reschedule calendar event
  mcpraft tools find --limit 20 delete account
  mcpraft tools find add numbers -o json`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit < 1 || limit > maxSearchResults {
				return cli.UsageError(cmd, fmt.Errorf("invalid --limit %d: must be between 1 and %d", limit, maxSearchResults))
			}
			return mcpconn.WithGateway(a, cmd, func(ctx context.Context, g *mcpconn.Gateway) error {
				g.Find = true
				err := g.WithSession(ctx, server, mcpclient.Config{}, func(ctx context.Context, c *mcpclient.Client) error {
					list, said, err := findTools(ctx, c, strings.Join(args, " "), limit)
					if err != nil {
						return err
					}
					for i := range list {
						if server != "" {
							list[i].Name = mcpconn.WireName(server, list[i].Name)
						}
					}
					if server == "" && len(list) == 0 {
						a.NoteOmitted(cli.ClientUpstreams(ctx, g.Admin))
					}
					return showSearchResults(a, list, said)
				})
				if server != "" && fault.Of(err) == fault.NotFound {
					return fault.As(err).WithHint("run mcpraft virtual ls to list the searchable servers, or mcpraft tools ls NAME to list the tools of any server")
				}
				return err
			})
		},
	}
	cmd.Flags().IntVar(&limit, "limit", 5, "maximum `NUMBER` of results, 1 to 20")
	cmd.Flags().StringVar(&server, "server", "", "`NAME` of the virtual server to search (default: all upstreams)")
	_ = cmd.RegisterFlagCompletionFunc("server", cli.ForFlag(a.CompleteVirtuals))
	return cmd
}

// findTools calls an endpoint's find_tools. It returns the tools and the text lines before them. It
// drops the trailing text, which tells models how to get details; CLI users have tools show for
// that.
func findTools(ctx context.Context, c *mcpclient.Client, query string, limit int) (list []searchResult, said []string, err error) {
	arguments := fmt.Appendf(nil, `{"name":"find_tools","arguments":{"query":%s,"limit":%d}}`, mcp.Quote(query), limit)
	result, err := c.Call(ctx, mcp.ToolsCall, arguments)
	if err != nil {
		return nil, nil, err
	}
	contents, err := mcpconn.ParseContents(mcp.Field(result, "content"))
	if err != nil {
		return nil, nil, err
	}
	answer := mcpconn.JoinText(contents)
	if string(mcp.Field(result, "isError")) == "true" {
		return nil, nil, fault.New(fault.Invalid, "%s", strings.TrimSpace(answer))
	}
	list = []searchResult{} // non-nil, to encode as []
	for line := range strings.Lines(answer) {
		var tool searchResult
		if line = strings.TrimSpace(line); json.Unmarshal([]byte(line), &tool) == nil && tool.Name != "" {
			list = append(list, tool)
		} else if line != "" && len(list) == 0 {
			said = append(said, line)
		}
	}
	return list, said, nil
}

func showSearchResults(a *cli.App, list []searchResult, said []string) error {
	err := a.Show(list, func(p *cli.Page) {
		var rows [][]string
		for _, t := range list {
			rows = append(rows, []string{t.Name, mcpconn.FirstLine(t.Description)})
		}
		p.Table([]string{"NAME", "DESCRIPTION"}, rows)
	})
	if err != nil {
		return err
	}
	for _, line := range said {
		a.Note("%s", line)
	}
	return nil
}
