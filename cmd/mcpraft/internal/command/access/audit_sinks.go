package access

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newAuditSinksCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "sinks",
		Short: "Show the delivery status of audit sinks",
		Long: `Show each sink's delivery progress for each node's events, and any delivery errors. A sink is
an external destination, such as a SIEM or a bucket, set in audit.sinks in the node
configuration. A sink that was unavailable receives the missed events when it recovers.
Buckets and directories receive one file per minute. Syslog has no acknowledgments, so events
count as delivered after the connection has stayed open for another 30 seconds.`,
		Example: `  mcpraft audit sinks
  mcpraft audit sinks -o json | jq '.[].chains[] | select(.behind > 1000)'`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				list, err := c.AuditSinks(ctx)
				if err != nil {
					return err
				}
				return a.Show(list, func(p *cli.Page) { drawAuditSinks(p, list) })
			})
		},
	}
}

func drawAuditSinks(p *cli.Page, list []adminapi.AuditSink) {
	if len(list) == 0 {
		p.Advise("no audit sinks are configured; add them under audit.sinks in the node configuration")
		return
	}
	var rows [][]string
	for _, s := range list {
		if len(s.Chains) == 0 {
			rows = append(rows, []string{s.Name, s.Type, "-", "-", "0", "-"})
		}
		for _, c := range s.Chains {
			until, state := "-", "ok"
			if c.Until != 0 {
				until = c.Until.String()
			}
			switch {
			case c.Error != "":
				state = "since " + c.Since.String() + ": " + c.Error
			case c.Node == "" && c.Behind > 0:
				state = "no confirmed deliveries yet"
			}
			if c.Rejected > 0 {
				rejected := strconv.FormatUint(c.Rejected, 10) + " rejected (" + c.Rejection + ")"
				state = strings.TrimSuffix(rejected+"; "+state, "; ok")
			}
			rows = append(rows, []string{s.Name, cmp.Or(s.Type, "not on this node"), c.Chain, until, strconv.FormatUint(c.Behind, 10), state})
		}
	}
	p.Table([]string{"SINK", "TYPE", "CHAIN", "DELIVERED THROUGH", "BEHIND", "STATE"}, rows)
}
