package cluster

import (
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/diagnose"
)

func newStatusCommand(a *cli.App) *cobra.Command {
	var exitCode bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show an overview of the cluster",
		Long: `Show the cluster's leader, its members with their lag and MCP message rate, its sessions and
upstreams, and any problems. Any node can report on the whole cluster, even without a leader.`,
		Example: `  mcpraft status
  mcpraft status --exit-code      # 8 when something needs attention
  mcpraft status -o json | jq .members`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			view, err := diagnose.ClusterStatus(a, cmd)
			if err != nil {
				return err
			}
			if err := a.Show(view, view.Draw); err != nil {
				return err
			}
			if exitCode && view.Degraded {
				return cli.ExitDegraded
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&exitCode, "exit-code", false, "exit with code 8 if something needs attention")
	return cmd
}
