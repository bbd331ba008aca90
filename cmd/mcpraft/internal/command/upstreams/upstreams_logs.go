package upstreams

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newUpstreamsLogsCommand(a *cli.App) *cobra.Command {
	var read cli.ReadFlags
	r := &adminapi.UpstreamLogRequest{}
	cmd := &cobra.Command{
		Use:   "logs NAME",
		Short: "Show the stderr logs of a stdio server",
		Long: `Show the latest stderr lines of a stdio server's processes on all nodes, together with
the nodes' messages about those processes. A node retains 256 KiB for each process that
it owns, and for the latest process that was unusable or exited unexpectedly. Control
characters are escaped.`,
		Example: `  mcpraft upstreams logs files
  mcpraft upstreams logs files --lines 1000 -o json`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.CompleteUpstreams,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if r.ReadOptions, err = read.Options(cmd); err != nil {
				return err
			}
			r.Alias = args[0]
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				log, _, err := c.UpstreamLog(ctx, r)
				if err != nil {
					return err
				}
				return a.Show(log, func(p *cli.Page) { showLog(p, log) })
			})
		},
	}
	cmd.Flags().Uint64Var(&r.Lines, "lines", 0, "number of latest lines to show, 1 to 1000 (default 100)")
	read.Add(cmd)
	return cmd
}

func showLog(p *cli.Page, log adminapi.UpstreamLog) {
	for _, line := range log.Lines {
		p.Line("%s  %s/%s  %s", cli.FormatTime(line.At), line.Node, line.Slot, line.Text)
	}
	for _, missing := range log.Missing {
		p.Line("cannot read the logs from node %s: %s", missing.Node, missing.Problem)
	}
	if len(log.Lines)+len(log.Missing) == 0 {
		p.Line("no output, or no process is running")
	}
}

func processRows(page *cli.Page, list []adminapi.Process) (rows [][]string) {
	for _, p := range list {
		pid := "-"
		if p.PID != 0 {
			pid = strconv.Itoa(p.PID)
		}
		memory := "-"
		if p.Resident != 0 {
			memory = cli.FormatSize(p.Resident)
		}
		role := "owner"
		switch {
		case p.Starting != 0 && !p.Standby:
			role = "owner, " + adminapi.StartedFor(p.Starting)
		case p.Ready:
			role = "standby"
		case p.Standby:
			role = "standby, starting"
		}
		rows = append(rows, []string{p.Slot, p.Node, role, pid, memory, strconv.FormatUint(p.Restarts, 10), page.Age(p.Since), cli.FirstNonEmpty(p.Problem, p.LastExit, "-")})
	}
	return rows
}
