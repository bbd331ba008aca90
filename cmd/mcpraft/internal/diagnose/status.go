package diagnose

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A ClusterView is the result of status.
type ClusterView struct {
	adminapi.ClusterStatus
}

// ClusterStatus fetches the status of the selected cluster.
func ClusterStatus(a *cli.App, cmd *cobra.Command) (ClusterView, error) {
	var view ClusterView
	t, err := a.Target()
	if err != nil {
		return view, err
	}
	err = a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
		view.ClusterStatus, _, err = c.ClusterStatus(ctx, &adminapi.ClusterStatusRequest{})
		return err
	})
	if t.Data != "" && t.Context == cli.LaptopContext {
		for _, section := range Laptop(a) {
			for _, f := range section.Findings {
				view.Notices = append(view.Notices, f.Text+cli.Prefixed("; ", f.Advice))
			}
		}
	}
	return view, err
}

// Draw prints the status in human-readable form.
func (view ClusterView) Draw(p *cli.Page) {
	leader := "none"
	if view.Leader != "" {
		leader = fmt.Sprintf("%s, term %d", view.Leader, view.Term)
	}
	fields := [][2]string{
		{"cluster", fmt.Sprintf("%s, id %s, timeline %s, version %d", cli.FirstNonEmpty(view.Cluster, "not initialized"), cli.FirstNonEmpty(view.ClusterID, "-"), cli.FirstNonEmpty(view.Timeline, "-"), view.Version)},
		{"leader", leader},
		{"sessions", fmt.Sprintf("%d live", view.Sessions)},
		{"messages", fmt.Sprintf("%s per second over the last 10 s", PerSecond(view.Messages))},
		{"upstreams", view.upstreams()},
		{"access", view.access()},
	}
	fields = append(fields, view.directories()...)
	if view.Protected != "" {
		fields = append(fields, [2]string{"protected", view.Protected})
	}
	if text := view.sandboxes(); text != "" {
		fields = append(fields, [2]string{"sandbox", text})
	}
	p.Fields(append(fields, [2]string{"reported by", view.Answered})...)
	p.Line("")
	var rows [][]string
	for _, m := range view.Members {
		rate := "?"
		if m.Committed > 0 {
			rate = PerSecond(m.Rate)
		}
		rows = append(rows, []string{m.Node, m.Role, cli.YesNo(m.Voter), m.State, cli.NumberIf(m.Applied), cli.FormatLag(m.Lag), rate, m.Admin, m.Version})
	}
	p.Table([]string{"NODE", "ROLE", "VOTER", "STATE", "APPLIED", "LAG", "MSG/S", "ADMIN", "VERSION"}, rows)
	p.Line("")
	for _, notice := range view.Notices {
		p.Line("notice: %s", notice)
	}
	for _, warning := range view.ClientWarnings {
		p.Line("warning: %s", warning)
	}
	for _, start := range view.Starting {
		p.Line("%s", start)
	}
	draw := func(level, prefix string) (found bool) {
		for _, problem := range view.Attention {
			if problem.Level == level {
				found = true
				p.MarkStep(fault.Step(problem.Step))
				p.Line("%s%s", prefix, problem.Text)
				if problem.NextStep != "" {
					p.Line("%s%s", strings.Repeat(" ", len(prefix)), problem.NextStep)
				}
			}
		}
		return found
	}
	draw(adminapi.ProblemNotice, "notice: ")
	if !view.Degraded && slices.ContainsFunc(view.Attention, func(p adminapi.Problem) bool { return p.Kind == adminapi.ProblemDiskSpace }) {
		draw(adminapi.ProblemUnknown, "unknown: ")
		p.Line("%s", p.Paint(cli.Yellow, "working, but needs attention soon:")) // it ends in an outage, unlike other warnings
		draw(adminapi.ProblemWarn, "  - ")
		return
	}
	warned, unknown := draw(adminapi.ProblemWarn, "warning: "), draw(adminapi.ProblemUnknown, "unknown: ")
	switch {
	case view.Degraded:
		p.Line("%s", p.Paint(cli.Yellow, "needs attention:"))
		if !draw(adminapi.ProblemFail, "  - ") {
			for _, line := range view.Problems {
				p.Line("  - %s", line)
			}
		}
	case unknown:
		p.Line("no problems found, but some checks are incomplete")
	default:
		p.Line("%s", p.Paint(cli.Green, "healthy: nothing "+cli.TextIf(warned || len(view.ClientWarnings) > 0, "else ")+"needs attention"))
	}
}

// maxNamed limits how many upstreams status lists by name.
const maxNamed = 8

// upstreams returns the count and names of the upstreams.
func (view ClusterView) upstreams() string {
	if view.Upstreams == nil {
		return "unknown"
	}
	text := strconv.Itoa(len(view.Upstreams))
	if names := view.Upstreams; len(names) > maxNamed {
		text += ": " + strings.Join(names[:maxNamed], ", ") + ", …"
	} else if len(names) > 0 {
		text += ": " + strings.Join(names, ", ")
	}
	if n := len(view.Failing); n > 0 {
		text += fmt.Sprintf("; %d failing", n)
	}
	if n := len(view.Idle); n > 0 {
		text += fmt.Sprintf("; %d idle", n)
	}
	if n := len(view.Disabled); n > 0 {
		text += fmt.Sprintf("; %d disabled", n)
	}
	return text
}

// access describes the access mode.
func (view ClusterView) access() string {
	if view.Access == "" || view.Cluster == "" { // a node without a cluster reports the default mode
		return "unknown"
	}
	text := view.Access + ": " + cli.DescribeMode(view.Access)
	if view.Access == record.AccessOpen.String() {
		text += "; see mcpraft auth mode --help"
	}
	return text
}

// PerSecond formats a rate, with one decimal for nonzero rates below 10.
func PerSecond(rate float64) string {
	if rate >= 10 || rate == 0 {
		return strconv.FormatFloat(rate, 'f', 0, 64)
	}
	return strconv.FormatFloat(rate, 'f', 1, 64)
}
