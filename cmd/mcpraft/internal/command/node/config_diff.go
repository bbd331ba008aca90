package node

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newConfigDiffCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "diff",
		Short: "Show the settings that differ between nodes",
		Long: `Compare the settings with which the nodes are running, including their command files.
Addresses, file paths, capacity and the keys in cluster.may_differ are not compared. Secrets
are redacted. The exit code is 1 if a setting differs.`,
		Example: `  mcpraft config diff`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.ComparisonError(a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				diff, _, err := c.ConfigDiff(ctx, &adminapi.ConfigDiffRequest{})
				if err != nil {
					return err
				}
				if err := a.Show(diff, func(p *cli.Page) { drawDiff(p, &diff) }); err != nil || len(diff.Differences) == 0 {
					return err
				}
				a.Advise("make the files agree, or list intended differences in cluster.may_differ; then run: mcpraft config reload")
				return cli.ExitDifferent
			}))
		},
	}
}

func drawDiff(p *cli.Page, diff *adminapi.ConfigDiff) {
	var rows [][]string
	for _, d := range diff.Differences {
		row := []string{d.Key}
		for _, node := range diff.Nodes {
			row = append(row, cmp.Or(d.Values[node], "-"))
		}
		rows = append(rows, row)
	}
	if len(rows) == 0 {
		p.Line("no differences; compared %s", strings.Join(diff.Nodes, ", "))
	} else {
		p.Table(append([]string{"KEY"}, diff.Nodes...), rows)
	}
	for _, node := range slices.Sorted(maps.Keys(diff.NotCompared)) {
		p.Line("%s: not compared: %s", node, diff.NotCompared[node])
	}
}
