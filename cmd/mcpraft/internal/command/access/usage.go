package access

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newUsageCommand(a *cli.App) *cobra.Command {
	var r adminapi.UsageRequest
	var read cli.ReadFlags
	var by []string
	var window time.Duration
	cmd := &cobra.Command{
		Use:   "usage",
		Short: "Show who uses what, and what is unused",
		Long: `Show totals of calls from the last 13 months, by default for this month and by server. Dates are in
UTC. Reports on tools, users, groups or clients cover whole months. A user counts in each of their
groups. For a spreadsheet, add -o csv.

With --unused, list the servers, tools, grants and API tokens that had no use in a window. If the
history could lack a use, the status is "unknown" and the exit code is 8.`,
		Example: `  mcpraft usage
  mcpraft usage --by group,server -o csv
  mcpraft usage --group sales --by tool
  mcpraft usage --since 30d --by day,server
  mcpraft usage --unused 60d`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			unused := cmd.Flags().Changed("unused")
			for _, name := range []string{"by", "month", "since", "until", "server", "user", "group", "limit"} {
				if unused && cmd.Flags().Changed(name) {
					return cli.UsageError(cmd, fmt.Errorf("--unused cannot be used with --%s", name))
				}
			}
			if r.ReadOptions, err = read.Options(cmd); err != nil {
				return err
			}
			r.By = strings.Join(by, ",")
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				if unused {
					return showUnused(ctx, a, c, &adminapi.UnusedRequest{ReadOptions: r.ReadOptions, Window: adminapi.DurationOf(window)})
				}
				return showUsageReport(ctx, a, c, &r)
			})
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&by, "by", nil, "group by these `FIELDS`: server (default), tool, user, group, client, day or month")
	f.StringVar(&r.Month, "month", "", "report on this month, as `YYYY-MM`")
	f.StringVar(&r.Since, "since", "", "report from this `DATE`, or from a duration ago, such as 30d")
	f.StringVar(&r.Until, "until", "", "with --since, report through this `DATE`")
	f.StringVar(&r.Server, "server", "", "count only calls to the upstream with this `NAME`")
	f.StringVar(&r.User, "user", "", "count only calls by this `USER`: a name, an email address or an ID")
	f.StringVar(&r.Group, "group", "", "count only calls by the members of this `GROUP`, such as sales or corp#sales")
	f.Uint64Var(&r.Limit, "limit", 0, "show only the first `N` rows")
	cli.DurationVar(f, &window, "unused", 0, "list the objects without a use in this `DURATION`")
	read.Add(cmd)
	return cmd
}

func showUsageReport(ctx context.Context, a *cli.App, c *adminapi.Client, r *adminapi.UsageRequest) error {
	report, _, err := c.UsageReport(ctx, r)
	if err != nil {
		return err
	}
	a.LearnIssuerNames(ctx, c)
	err = a.Show(report, func(p *cli.Page) {
		header, _ := usageCells(p, &report, new(adminapi.UsageRow))
		p.Table(header, cli.Map(report.Items, func(row adminapi.UsageRow) []string {
			_, cells := usageCells(p, &report, &row)
			return cells
		}))
		t := &report.Total
		p.Line("total: %s, %s, %d denied, %d other%s", cli.Plural(int(t.Calls), "call"), cli.Plural(int(t.Errors), "error"), t.Denied, t.Other,
			cli.TextIf(report.Omitted > 0, "; "+cli.Plural(report.Omitted, "row")+" not shown"))
	})
	a.NoteCoverage(&report.Coverage)
	return err
}

// usageCells returns the header and the cells of a row. CSV has exact values, and both IDs and names.
func usageCells(p *cli.Page, report *adminapi.UsageReport, r *adminapi.UsageRow) (header, cells []string) {
	add := func(name, exact, readable string) {
		if !p.CSV() {
			name, exact = strings.ToUpper(strings.NewReplacer("_ms", " time", "_", " ").Replace(name)), cli.FirstNonEmpty(readable, exact)
		}
		header, cells = append(header, name), append(cells, exact)
	}
	ids := map[string]string{"day": r.Day, "month": r.Month, "server": r.Server, "tool": r.Tool, "user": r.User, "group": r.Group, "client": r.Client}
	names := map[string]string{"user": p.UserIn(r.User), "group": strings.TrimPrefix(p.WithIssuerName(r.Group), "group:"), "client": cli.FirstNonEmpty(r.ClientName, r.Client)}
	for _, field := range report.By {
		name, hasName := names[field]
		if add(field, ids[field], name); hasName && p.CSV() {
			add(field+"_name", name, "")
		}
	}
	add("calls", fmt.Sprint(r.Calls), "")
	if p.CSV() || report.Total.Users > 0 {
		add("users", cli.NumberIf(r.Users), "")
	}
	add("errors", fmt.Sprint(r.Errors), "")
	add("denied", fmt.Sprint(r.Denied), "")
	add("other", fmt.Sprint(r.Other), "")
	if r.Calls > r.Denied+r.Other {
		add("mean_ms", strconv.FormatFloat(r.Mean, 'f', -1, 64), cli.FormatMillis(&r.Mean))
	} else {
		add("mean_ms", "", "")
	}
	add("last_used", r.LastUsed, "")
	return header, cells
}

func showUnused(ctx context.Context, a *cli.App, c *adminapi.Client, r *adminapi.UnusedRequest) error {
	report, _, err := c.Unused(ctx, r)
	if err != nil {
		return err
	}
	a.LearnIssuerNames(ctx, c)
	err = a.Show(report, func(p *cli.Page) { drawUnused(p, &report) })
	if a.NoteCoverage(&report.Coverage); err == nil && !report.Conclusive {
		a.Note("the result is inconclusive, because the history could lack a use; try a shorter window")
		return cli.ExitDegraded
	}
	return err
}

func drawUnused(p *cli.Page, report *adminapi.UnusedReport) {
	if p.CSV() {
		p.Table([]string{"kind", "name", "subject", "subject_name", "status", "last_used", "note"}, cli.Map(report.Items, func(i adminapi.UnusedItem) []string {
			return []string{i.Kind, i.Name, i.Subject, p.Subject(i.Subject), i.Status, i.LastUsed, i.Note}
		}))
	} else if len(report.Items) > 0 {
		p.Table([]string{"KIND", "NAME", "STATUS", "LAST USED", "NOTE"}, cli.Map(report.Items, func(i adminapi.UnusedItem) []string {
			return []string{i.Kind, i.Name + cli.Prefixed(" to ", p.Subject(i.Subject)), strings.ReplaceAll(i.Status, "_", " "), i.LastUsed, i.Note}
		}))
		p.Line("")
	}
	for _, k := range report.Kinds {
		p.Line("%s: %d used, %d unused%s", cli.Plural(k.Total, k.Kind), k.Used, k.Unused, cli.TextIf(k.Unknown > 0, fmt.Sprintf(", %d unknown", k.Unknown)))
	}
	if report.Omitted > 0 {
		p.Line("%s not shown", cli.Plural(report.Omitted, "object"))
	}
}
