package access

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newCallsCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "calls",
		Short: "Find recent calls, and see why they failed",
		Long: `Find tool calls, prompt requests and resource reads on all nodes, and see why they failed.
Calls are read from the audit log, which requires the role auditor or admin.`,
		Example: `  mcpraft calls ls --failed --since 1h`,
	}
	cmd.AddCommand(newCallsListCommand(a), newCallsShowCommand(a))
	return cmd
}

func newCallsListCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List calls with the cause of each failure, latest first",
		Long: `List calls with the cause of each failure, latest first. The time is when the call ended, in your
time zone. A call with the status "no result" is still running, or its node stopped.

With --failed, the list also has the other requests that failed, such as connections and requests with
an expired token. The user is nobody unless the token proves who sent the request.

For the next step, run mcpraft calls show ID. For a spreadsheet of all matching calls, use -o csv.`,
		Example: `  mcpraft calls ls --user alice@example.org --around 10:03 --failed
  mcpraft calls ls --on server/crm --cause errors --since 1h
  mcpraft calls ls --since 7d -o csv > calls.csv`,
	}
	return asEventList(a, cmd, true)
}

// summaryOf returns the summary of a call, or a substitute if the event has none.
func summaryOf(r *adminapi.AuditRow) *adminapi.CallSummary {
	return cmp.Or(r.Call, &adminapi.CallSummary{Name: r.ResourceID, Status: endOf(r), Summary: r.Details.Reason})
}

// callerOf names the user of a call as the lists of tasks and approvals do.
func callerOf(p *cli.Page, r *adminapi.AuditRow) string {
	if s, err := record.ParseSubject(r.User); err == nil {
		return p.User(adminapi.Principal(s.Principal()))
	}
	return actorOf(p, r)
}

// timesOf describes an event that stands for a flood of requests, and is empty for other events.
func timesOf(r *adminapi.AuditRow) string {
	return cli.TextIf(r.Details.Times > 1, " ("+strconv.FormatUint(r.Details.Times, 10)+" times)")
}

func drawCalls(p *cli.Page, list []adminapi.AuditRow) {
	layout, today := time.TimeOnly, time.Now().Format(time.DateOnly)
	if slices.ContainsFunc(list, func(r adminapi.AuditRow) bool { return r.Timestamp.Local().Format(time.DateOnly) != today }) {
		layout = time.DateTime
	}
	p.Table([]string{"ID", "TIME", "USER", "TOOL", "STATUS", "CAUSE"}, cli.Map(list, func(r adminapi.AuditRow) []string {
		c := summaryOf(&r)
		return []string{r.ID, r.Timestamp.Local().Format(layout), callerOf(p, &r), c.Name, c.Status, c.Summary + timesOf(&r)}
	}))
}

func drawCallsCSV(p *cli.Page, list []adminapi.AuditRow) {
	header := []string{
		"id", "time", "user", "user_name", "client", "action", "server", "name", "status", "outcome", "cause",
		"upstream_status", "summary", "error_text", "ms", "node", "request_id", "address", "times",
	}
	p.Table(header, cli.Map(list, func(r adminapi.AuditRow) []string {
		c, d := summaryOf(&r), &r.Details
		return []string{
			r.ID, r.Timestamp.Format(time.RFC3339Nano), r.User, callerOf(p, &r), d.Client, r.Action, c.Server, c.Name, c.Status, d.Outcome, c.Cause,
			cli.NumberIf(uint64(d.UpstreamStatus)), c.Summary, d.ErrorText, strconv.FormatFloat(d.Took, 'f', -1, 64), c.Node, d.RequestID, r.IPAddress, countOf(&r),
		}
	}))
}

func newCallsShowCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "show ID",
		Short: "Show why a call failed, and what to do next",
		Long: `Show why a call failed, and what to do next. ID is an ID from mcpraft calls ls, or a request or task ID
that a client received in the last 24 hours. The request can also be a connection or any other message.
If several calls have that request ID, all are listed. With -o json, the result is always a list.`,
		Example: `  mcpraft calls show n2-48172`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return askRules(a, cmd, func(ctx context.Context, c *adminapi.Client) error {
				list, err := findCalls(ctx, c, args[0])
				if err != nil {
					return err
				}
				if len(list.Items) != 1 {
					defer list.noteGaps(a)
				}
				if len(list.Items) == 0 {
					return fault.New(fault.NotFound, "call %.80q not found", args[0]).
						WithHint("in a flood of unauthenticated requests, most are only counted (mcpraft calls ls --failed); "+
							"for a request that is older than a day, succeeded or went to the admin API, run: mcpraft audit ls --request %s", shell.Quote(args[0]))
				}
				return a.Show(list.forJSON(), func(p *cli.Page) {
					if len(list.Items) == 1 {
						drawCall(p, &list.Items[0])
						return
					}
					drawCalls(p, list.Items)
					if i := slices.IndexFunc(list.Items, func(r adminapi.AuditRow) bool { return summaryOf(&r).NextStep != "" }); i >= 0 {
						p.Line("\nThe latest failure:")
						drawCall(p, &list.Items[i])
					}
				})
			})
		},
	}
}

// findCalls returns the call of the event id, or else the last day's calls with that request ID. The two
// kinds of ID can have the same form.
func findCalls(ctx context.Context, c *adminapi.Client, id string) (*eventList, error) {
	r := adminapi.AuditRequest{Limit: adminapi.DefaultListLimit}
	r.Calls, r.Failures, r.RequestID, r.Since = true, true, id, adminapi.TimeOf(time.Now().Add(-24*time.Hour))
	row, _, err := c.AuditRow(ctx, &adminapi.AuditRowRequest{ID: id})
	switch kind := fault.Of(err); {
	case id != "" && (kind == fault.NotFound || kind == fault.Unavailable):
	case kind == fault.Forbidden: // a search needs another permission than a single event
		if list, _ := listEvents(ctx, c, r); list != nil && len(list.Items) > 0 {
			return list, nil
		}
		return nil, err
	case err != nil:
		return nil, err
	case row.Call == nil:
		return nil, fault.New(fault.NotFound, "event %s is neither a call nor a failed request", row.ID).WithHint("run: mcpraft audit show %s", row.ID)
	case row.Details.Outcome == "began": // it may have ended since it was listed
		r.RequestID, r.User, r.Failures = row.Details.RequestID, row.User, false
		r.Since, r.Until = adminapi.TimeOf(row.Timestamp), adminapi.TimeOf(row.Timestamp.Add(25*time.Hour))
	default:
		return &eventList{Items: []adminapi.AuditRow{row}}, nil
	}
	return listEvents(ctx, c, r)
}

func drawCall(p *cli.Page, r *adminapi.AuditRow) {
	c, d := summaryOf(r), &r.Details
	kind, arguments := cmp.Or(r.ResourceType, "tool"), "arguments"
	if !slices.Contains([]string{record.MayCallTools, record.MayGetPrompts, record.MayReadResources}, r.Action) {
		kind = "operation"
	}
	if d.Denial == "token" && d.Bytes == 0 {
		arguments = "token check"
	}
	fields := [][2]string{
		{"id", r.ID},
		{kind, c.Name},
		{"status", c.Status + timesOf(r)},
		{"cause", c.Summary + cli.TextIf(c.Cause != "", " ("+c.Cause+cli.Prefixed(", ", d.Subcause)+")")},
		{"server's message", d.ErrorText},
		{"time", r.Timestamp.Local().Format(time.DateTime + " MST")},
		{"duration", cli.TextIf(d.Took > 0, cli.FormatMillis(&d.Took))},
		{"user", callerOf(p, r)},
		{"client", cmp.Or(p.Client(d.Client), r.UserAgent)},
		{"from", r.IPAddress},
		{"allowed by role", d.Role},
		{"approval", d.Approval},
		{"task", d.Task},
		{"endpoint", d.Endpoint},
		{"node", c.Node},
		{arguments, string(d.Arguments)},
		{"request", d.RequestID},
	}
	p.Fields(slices.DeleteFunc(fields, func(f [2]string) bool { return f[1] == "" })...)
	if len(d.Guardrails) > 0 {
		p.Line("")
		p.GuardrailDecisions(d.Guardrails)
	}
	if c.NextStep == "" {
		return
	}
	adviceLength := max(0, len(c.NextStep)-len(c.Command))
	p.Line("\n%s", strings.TrimSpace(c.NextStep[:adviceLength]))
	if c.Command != "" {
		p.Line("  %s", c.Command)
	}
}
