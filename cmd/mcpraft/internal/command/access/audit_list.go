package access

import (
	"context"
	"encoding/json"
	"math"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// An eventList is the result of audit ls and calls ls.
type eventList struct {
	Items   []adminapi.AuditRow `json:"items"`
	Next    string              `json:"next,omitempty"`
	Missing []string            `json:"missing,omitempty"`
	Omitted []string            `json:"omitted,omitempty"`
}

// forJSON returns l as it is encoded.
func (l *eventList) forJSON() any {
	return struct {
		Items []any `json:"items"`
		*eventList
	}{append([]any{}, cli.Map(l.Items, eventForJSON)...), l}
}

// eventForJSON returns r as it is encoded. An entry in a list of calls always has a resource_id.
func eventForJSON(r adminapi.AuditRow) any {
	if r.Call == nil || r.ResourceID != "" {
		return &r
	}
	return struct {
		*adminapi.AuditRow
		ResourceID string `json:"resource_id"`
	}{AuditRow: &r}
}

// asEventList adds the flags and the run function of a list of audit events or calls to cmd.
func asEventList(a *cli.App, cmd *cobra.Command, calls bool) *cobra.Command {
	flags := auditFlags{Calls: calls}
	var r adminapi.AuditRequest
	var follow bool
	cmd.Args = cobra.NoArgs
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		if r.AuditFilter, err = flags.filter(a); err != nil {
			return err
		}
		if follow {
			return followAudit(a, cmd, r.AuditFilter)
		}
		if r.Limit == 0 {
			return fault.New(fault.Invalid, "invalid --limit 0: must be positive").WithHint("to get all results, use -o csv without --limit")
		}
		return askRules(a, cmd, func(ctx context.Context, c *adminapi.Client) error {
			if a.Flags.Output == cli.FormatCSV && !cmd.Flags().Changed("limit") {
				return exportEvents(ctx, a, c, r)
			}
			list, err := listEvents(ctx, c, r)
			if err != nil {
				return err
			}
			defer list.noteGaps(a)
			return a.Show(list.forJSON(), func(p *cli.Page) { drawEvents(p, list.Items, calls) })
		})
	}
	noun := "events"
	if calls {
		noun = "calls"
	}
	flags.add(cmd)
	cmd.Flags().Uint64Var(&r.Limit, "limit", 100, "maximum number of "+noun+" to list; -o csv lists all by default")
	cmd.Flags().StringVar(&r.Cursor, "after", "", "continue after this `CURSOR` from the previous page")
	cmd.Flags().BoolVar(&r.Oldest, "oldest", false, "list the oldest "+noun+" first")
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "print new "+noun+" as they arrive")
	return cmd
}

// listEvents returns up to r.Limit events.
func listEvents(ctx context.Context, c *adminapi.Client, r adminapi.AuditRequest) (*eventList, error) {
	list := &eventList{Items: []adminapi.AuditRow{}}
	return list, list.read(ctx, c, r, nil)
}

// read adds up to r.Limit events to l, in as many requests as that takes. If flush is not nil, it receives
// the events of each request instead.
func (l *eventList) read(ctx context.Context, c *adminapi.Client, r adminapi.AuditRequest, flush func([]adminapi.AuditRow) error) error {
	for left := r.Limit; ; r.Cursor = l.Next {
		r.Limit = min(left, adminapi.MaxAuditRows)
		page, _, err := c.Audit(ctx, &r)
		if err != nil {
			return err
		}
		l.Next, l.Omitted, l.Missing = page.Next, page.Omitted, appendNew(l.Missing, page.Missing)
		if flush == nil {
			l.Items = append(l.Items, page.Items...)
		} else if err := flush(page.Items); err != nil {
			return err
		}
		if left -= min(left, uint64(len(page.Items))); page.Next == "" || left == 0 {
			return nil
		}
	}
}

// exportEvents writes all events that match r, as CSV or else as JSON Lines. It holds one page at a time,
// unless it must sort them.
func exportEvents(ctx context.Context, a *cli.App, c *adminapi.Client, r adminapi.AuditRequest) error {
	if r.Limit = math.MaxUint64; r.Oldest && r.Until == 0 { // or the export would include new events, even its own
		r.Until = adminapi.TimeOf(time.Now())
	}
	write := func(events []adminapi.AuditRow) error {
		return writeEvents(a, events, r.Calls, a.Flags.Output != cli.FormatCSV)
	}
	a.ContinueTables()
	var list eventList
	var err error
	if !a.Sorts() {
		err = list.read(ctx, c, r, write)
	} else if err = list.read(ctx, c, r, nil); err == nil {
		err = write(list.Items)
	}
	if err != nil {
		return err
	}
	for _, text := range slices.Concat(list.Missing, list.Omitted) {
		a.Note("results are incomplete: %s", text)
	}
	return mcpconn.DegradedIf(len(list.Missing) > 0)
}

// writeEvents writes a part of a stream of events, as JSON Lines or as rows of a table.
func writeEvents(a *cli.App, events []adminapi.AuditRow, calls, asJSON bool) error {
	if !asJSON {
		return a.Show(events, func(p *cli.Page) { drawEvents(p, events, calls) })
	}
	out := json.NewEncoder(safetext.JSONWriter{To: a.Stdout})
	out.SetEscapeHTML(false)
	for i := range events {
		if err := out.Encode(eventForJSON(events[i])); err != nil {
			return err
		}
	}
	return nil
}

// appendNew appends the strings of more that list does not contain.
func appendNew(list, more []string) []string {
	for _, text := range more {
		if !slices.Contains(list, text) {
			list = append(list, text)
		}
	}
	return list
}

// noteGaps reports what the list lacks, unless the output has fields for that.
func (l *eventList) noteGaps(a *cli.App) {
	if !a.Flags.Output.HasTables() {
		return
	}
	if l.Next != "" {
		a.Note("more results are available: add --after %s", shell.Quote(l.Next))
	}
	for _, text := range slices.Concat(l.Missing, l.Omitted) {
		a.Note("results are incomplete: %s", text)
	}
}

func drawEvents(p *cli.Page, list []adminapi.AuditRow, calls bool) {
	switch {
	case !calls && p.CSV():
		drawAuditCSV(p, list)
	case !calls:
		drawAuditRows(p, list)
	case p.CSV():
		drawCallsCSV(p, list)
	default:
		drawCalls(p, list)
	}
}
