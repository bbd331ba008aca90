package dev

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
)

func newExecCommand(a *cli.App) *cobra.Command {
	var nodes int
	cmd := &cobra.Command{
		Use:   "exec -- COMMAND [ARGUMENT…]",
		Short: "Run a command, such as a CI test suite, against a cluster",
		Long: `Run a command with MCPRAFT_URL set to the URL for MCP clients, MCPRAFT_TOKEN to the
bearer token, and MCPRAFT_ADDR to the admin API address. Nested mcpraft commands use
these variables, and the certificates of MCPRAFT_CONTEXT if the cluster comes from a
context. The exit code is the command's exit code.

Select the cluster with --addr, --context, MCPRAFT_ADDR or MCPRAFT_CONTEXT. If none
is set, exec starts a temporary node with the demo server, and stops it when the
command exits. The current context is not used or changed. The command can add
stdio servers to that node: mcpraft upstreams add NAME -- PROGRAM.`,
		Example: `  mcpraft exec -- npm test
  mcpraft exec -- sh -c 'mcpraft upstreams add files -- ./server && npm test'
  mcpraft exec --nodes 3 -- sh -c 'curl -sS -H "Authorization: Bearer $MCPRAFT_TOKEN" $MCPRAFT_ADDR/v1/status'
  mcpraft exec --context prod -- ./smoke-test`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if a.NamesCluster() {
				return execWithTarget(cmd.Context(), a, args)
			}
			return execWithNode(cmd.Context(), a, nodes, args)
		},
	}
	cmd.Flags().IntVar(&nodes, "nodes", 1, "number of nodes to start: 1, 3 or 5")
	return cmd
}

func execWithTarget(ctx context.Context, a *cli.App, args []string) error {
	t, err := a.Target()
	if err != nil {
		return err
	}
	urls, err := mcpconn.Endpoints(ctx, a, t, cli.Endpoint{})
	if err != nil {
		return err
	}
	file, err := a.CommandFile()
	if err != nil {
		return err
	}
	return a.RunCommand(ctx, args, "MCPRAFT_URL="+urls[0], "MCPRAFT_TOKEN="+t.Token,
		"MCPRAFT_ADDR="+strings.Join(cli.Map(t.Addresses, t.URL), ","), "MCPRAFT_CONTEXT="+t.Context, cli.CommandFileVariable+"="+file)
}

// execWithNode runs the command against a private dev cluster.
func execWithNode(ctx context.Context, a *cli.App, nodes int, args []string) (err error) {
	own, err := startPrivateDev(ctx, a, "--nodes", fmt.Sprint(nodes))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, own.stop()) }()
	file, err := own.commandFile()
	if err != nil {
		return err
	}
	ready := own.ready
	a.Note("a %d-node cluster is running at %s until the command exits", len(ready.Nodes), ready.Front)
	return a.RunCommand(ctx, args, "MCPRAFT_URL="+ready.Front+cli.AggregatePath, "MCPRAFT_TOKEN="+ready.Token,
		"MCPRAFT_ADDR="+strings.Join(ready.admins(), ","), "MCPRAFT_MCP_ADDR="+ready.Front, cli.CommandFileVariable+"="+file)
}
