package node

import (
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/diagnose"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
)

func newDoctorCommand(a *cli.App) *cobra.Command {
	var flags nodeconf.ConfigFlags
	var offline bool
	cmd := &cobra.Command{
		Use:   "doctor [FILE...]",
		Short: "Diagnose problems with a local node or the current cluster",
		Long: `Check a node on this machine, whether or not it is running: its configuration, data
directory, certificates, ports, peers, clock, sandbox and health. If you pass no
configuration and a cluster is selected, that cluster and its public URL are checked
instead. The command makes no changes. The exit code is 8 if any check fails.`,
		Example: `  mcpraft doctor                            # the current cluster, such as "mcpraft dev"
  mcpraft doctor --config /etc/mcpraft/mcpraft.yaml
  mcpraft doctor mcpraft.yaml --offline     # do not contact any node
  mcpraft doctor mcpraft.yaml -o json | jq '.[].findings[] | select(.level == "fail")'`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			var report diagnose.Report
			if a.SelectsCluster() && !offline && len(args) == 0 && !flags.Given() {
				report = diagnose.Report{diagnose.Cluster(a, cmd)}
			} else {
				report = diagnose.Node(cmd.Context(), a, *flags.OrInstalled(a, args), args, offline)
			}
			report = append(report, diagnose.Laptop(a)...)
			if err := a.Show(report, report.Draw); err != nil {
				return err
			}
			if report.Failed() {
				return cli.ExitDegraded
			}
			return nil
		},
	}
	flags.Add(cmd)
	cmd.Flags().BoolVar(&offline, "offline", false, "do not contact the running node or its peers")
	return cmd
}
