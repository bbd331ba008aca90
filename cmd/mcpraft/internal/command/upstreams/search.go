package upstreams

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newSearchCommand(a *cli.App) *cobra.Command {
	var r adminapi.SearchRequest
	cmd := &cobra.Command{
		Use:   "search [WORD…]",
		Short: "Search registries for MCP servers",
		Long: `Search the official MCP registry and the other sources (mcpraft sources) for servers to add.
A node sends the requests.

Registries match only names, so the longest word must be part of the name. The other words can
also be in the title or description. Anyone can publish to a public registry: check the
namespace before the slash. To search the tools of your servers, use mcpraft tools find.`,
		Example: `  mcpraft search tracker
  mcpraft search tracker issues --source official`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, words []string) error {
			r.Query = strings.Join(words, " ")
			return withSources(a, cmd, func(ctx context.Context, c *adminapi.Client) error {
				found, _, err := c.Search(ctx, &r)
				if err != nil {
					return err
				}
				return showSearch(a, found)
			})
		},
	}
	cmd.Flags().StringVar(&r.Source, "source", "", "search only the source with this `NAME`")
	return cmd
}

func showSearch(a *cli.App, found adminapi.SearchResults) error {
	err := a.Show(found, func(p *cli.Page) {
		p.Table([]string{"SOURCE", "NAME", "VERSION", "TYPE", "DESCRIPTION"}, cli.Map(found.Items, func(e adminapi.SearchResult) []string {
			return []string{e.Source, e.Name, e.Version + cli.TextIf(e.Deprecated, " (deprecated)"), strings.Join(e.Types, ","), e.Description}
		}))
	})
	for _, warning := range found.Warnings {
		a.Note("warning: %s", warning)
	}
	if len(found.Items) == 0 {
		a.Note("no entries match; the longest word must be part of the name")
	} else {
		a.Note("to add a server, run: mcpraft upstreams add ALIAS --from NAME --source SOURCE")
	}
	return err
}
