package cluster

import (
	"context"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newWorkersCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "workers",
		Short:   "Inspect the supervised workers of a node",
		Example: `  mcpraft workers tree`,
	}
	cmd.AddCommand(newWorkersTreeCommand(a))
	return cmd
}

func newWorkersTreeCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "tree",
		Short: "Show the supervision tree of one node",
		Long: `Show the supervision tree of the node that handles the request: each
supervisor's strategy, and each worker's state, restart count and last
failure.`,
		Example: `  mcpraft workers tree
  mcpraft workers tree --addr 127.0.0.1:7461`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				root, _, err := c.Workers(ctx, &adminapi.WorkersRequest{})
				if err != nil {
					return err
				}
				return a.Show(root, func(p *cli.Page) {
					p.Table([]string{"WORKER", "STRATEGY", "STATE", "RESTARTS", "SINCE", "LAST FAILURE"}, workerRows(p, nil, root, 0))
				})
			})
		},
	}
}

// maxWorkerDepth limits the depth of the printed tree. A node's tree has four levels.
const maxWorkerDepth = 32

func workerRows(p *cli.Page, rows [][]string, w adminapi.Worker, depth int) [][]string {
	name := strings.Repeat("  ", depth) + w.Name
	rows = append(rows, []string{name, w.Strategy, w.State, strconv.FormatUint(w.Restarts, 10), p.Age(w.Since), w.LastFailure})
	if depth == maxWorkerDepth {
		return rows
	}
	for _, child := range w.Children {
		rows = workerRows(p, rows, child, depth+1)
	}
	return rows
}
