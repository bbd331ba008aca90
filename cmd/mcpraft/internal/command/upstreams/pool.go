package upstreams

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newPoolCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "pool",
		Short:   "Inspect a node's connection pools for upstreams",
		Example: `  mcpraft pool ls`,
	}
	cmd.AddCommand(newPoolListCommand(a))
	return cmd
}

func newPoolListCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "ls",
		Short: "List the pools of one node",
		Long: `List the pools of the node that handles the request, one for each upstream that it has used.
Each row shows the pool slots, the running, queued and rejected calls, and the open
connections or the stdio server processes on this node. The slots of a stdio server are its
processes across the whole cluster, and each process handles many calls.`,
		Example: `  mcpraft pool ls
  mcpraft pool ls --addr 127.0.0.1:7461 -o json`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				pools, _, err := c.Pools(ctx, &adminapi.PoolsRequest{})
				if err != nil {
					return err
				}
				return a.Show(pools, func(p *cli.Page) {
					p.Line("node %s", pools.Node)
					p.Table([]string{"NAME", "TRANSPORT", "SIZE", "OVERFLOW", "KEEP ALIVE", "TIMEOUT", "IN USE", "WAITING", "REJECTED", "CONNECTIONS", "PROCESSES"}, poolRows(pools.Items))
				})
			})
		},
	}
}

func poolRows(list []adminapi.PoolState) (rows [][]string) {
	for _, s := range list {
		keep := "-" // for a process that the node does not stop
		if s.KeepAlive > 0 && s.Transport != record.TransportClient {
			keep = s.KeepAlive.String()
		}
		connections, processes := strconv.Itoa(s.Connections), "-"
		if s.Transport == record.TransportStdio {
			connections, processes = "-", strconv.Itoa(s.Processes)
		}
		rows = append(rows, []string{s.Alias, s.Transport, strconv.Itoa(s.Size), strconv.Itoa(s.MaxOverflow), keep, s.Timeout.String(), strconv.Itoa(s.InUse), strconv.Itoa(s.Waiting), strconv.FormatUint(s.Refused, 10), connections, processes})
	}
	return rows
}
