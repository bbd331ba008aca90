package access

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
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
	flags := auditFlags{AuditFilter: adminapi.AuditFilter{Calls: calls}}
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
		if r.Limit == 0 || r.Limit > adminapi.MaxAuditRows {
			return fault.New(fault.Invalid, "invalid --limit %d: must be between 1 and %d", r.Limit, adminapi.MaxAuditRows).WithHint("to get all events, run mcpraft audit export")
		}
		return askRules(a, cmd, func(ctx context.Context, c *adminapi.Client) error {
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
	cmd.Flags().Uint64Var(&r.Limit, "limit", 100, "maximum number of "+noun+" to list")
	cmd.Flags().StringVar(&r.Cursor, "after", "", "continue after this `CURSOR` from the previous page")
	cmd.Flags().BoolVar(&r.Oldest, "oldest", false, "list the oldest "+noun+" first")
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "print new "+noun+" as they arrive")
	return cmd
}

// listEvents returns up to r.Limit events. That can take several requests, because a node searches for
// only a few seconds.
func listEvents(ctx context.Context, c *adminapi.Client, r adminapi.AuditRequest) (*eventList, error) {
	list := &eventList{Items: []adminapi.AuditRow{}}
	for {
		page, _, err := c.Audit(ctx, &r)
		if err != nil {
			return nil, err
		}
		list.Items, list.Next, list.Omitted = append(list.Items, page.Items...), page.Next, page.Omitted
		list.Missing = appendNew(list.Missing, page.Missing)
		if page.Next == "" || uint64(len(page.Items)) >= r.Limit {
			return list, nil
		}
		r.Cursor, r.Limit = page.Next, r.Limit-uint64(len(page.Items))
	}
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
	if a.Flags.Output != cli.FormatTable && a.Flags.Output != cli.FormatCSV {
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
	case !calls:
		drawAuditRows(p, list)
	case p.CSV():
		drawCallsCSV(p, list)
	default:
		drawCalls(p, list)
	}
}
