package upstreams

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newUpstreamsOutdatedCommand(a *cli.App) *cobra.Command {
	var cached, all bool
	cmd := &cobra.Command{
		Use:   "outdated",
		Short: "List the MCP servers that have a newer or withdrawn version",
		Long: `Check the servers that were added with --from against their sources. The list shows the servers
that have a newer version, whose version was deprecated, deleted or altered, or that could not be
checked. CHECKED is the time of the last successful check.

The leader also checks once a day. Nothing is upgraded automatically.`,
		Example: "  mcpraft upstreams outdated",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return withSources(a, cmd, func(ctx context.Context, c *adminapi.Client) error {
				consistency := adminapi.Any
				if !cached && checkNow(ctx, a, c) {
					consistency = adminapi.Linearizable
				}
				updates, err := readUpdates(ctx, c, consistency)
				if err != nil {
					return err
				}
				if !all {
					updates = slices.DeleteFunc(updates, func(u adminapi.Update) bool { return u.Status == record.OriginCurrent && u.Error == "" })
				}
				return a.Show(adminapi.Page[adminapi.Update]{Items: updates}, func(p *cli.Page) { showUpdates(p, updates) })
			})
		},
	}
	cmd.Flags().BoolVar(&cached, "cached", false, "show the results of the last checks, and contact no source")
	cmd.Flags().BoolVar(&all, "all", false, "also list the servers that are up to date")
	return cmd
}

// checkNow reports whether the cluster has run a check. Without the permission or a leader, the stored
// results are still useful.
func checkNow(ctx context.Context, a *cli.App, c *adminapi.Client) bool {
	checked, _, err := c.CheckUpdates(ctx, new(adminapi.CheckUpdatesRequest))
	if err != nil {
		a.Note("cannot check now, so the results are from earlier checks: %s", fault.As(err).Message)
	} else if checked.Remaining > 0 {
		a.Note("the check timed out with %s remaining; to continue, run the command again", cli.Plural(checked.Remaining, "server"))
	}
	return err == nil
}

func readUpdates(ctx context.Context, c *adminapi.Client, consistency adminapi.Consistency) ([]adminapi.Update, error) {
	r, all := &adminapi.UpdatesRequest{Consistency: consistency}, []adminapi.Update{}
	for {
		page, _, err := c.Updates(ctx, r)
		all = append(all, page.Items...)
		if r.After = page.Next; err != nil || r.After == "" {
			return all, err
		}
	}
}

func showUpdates(p *cli.Page, updates []adminapi.Update) {
	if len(updates) == 0 {
		p.Line("no server from a registry is outdated")
		return
	}
	p.Table([]string{"NAME", "SOURCE", "ENTRY", "VERSION", "LATEST", "STATUS", "CHECKED", "DETAIL"}, cli.Map(updates, func(u adminapi.Update) []string {
		detail := cmp.Or(u.Error, u.Message, cli.TextIf(u.Source == "", "added from a file"))
		return []string{u.Alias, u.Source, u.Name, u.Version, u.Latest, cmp.Or(u.Status, "unchecked"), cli.FormatTime(u.Checked), detail}
	}))
}
