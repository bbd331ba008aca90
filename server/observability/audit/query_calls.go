package audit

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// extraSearchTime is the time after which Calls starts no optional search, such as to fill a page.
const extraSearchTime = time.Second

// resultWindows are the growing periods in which the end of a call is searched. No call runs for longer
// than the last one.
var resultWindows = []time.Duration{time.Minute, 15 * time.Minute, time.Hour, 5 * time.Hour, 25 * time.Hour}

// Calls is like Find, but returns only the last event of each call, with its summary. With
// Filter.Failures, it also returns the other requests that failed.
func (r *Reader) Calls(ctx context.Context, view *fsm.View, q *Query) (*Answer, error) {
	next, all := *q, new(Answer)
	next.Filter.Calls = !q.Filter.Failures // Calls would omit the other failures
	for start := time.Now(); ; {
		page, err := r.Find(ctx, view, &next)
		if err == nil {
			err = r.dropSuperseded(ctx, view, q.Filter.Users, page)
		}
		if err != nil {
			return nil, err
		}
		all.Rows, all.Missing, all.Reached = append(all.Rows, page.Rows...), append(all.Missing, page.Missing...), page.Reached
		if page.Reached == nil || len(all.Rows) >= q.Limit || time.Since(start) > extraSearchTime {
			break
		}
		next.After, next.Limit = page.Reached, min(4*next.Limit, MaxFound)
	}
	all.truncate(q.Limit)
	for i := range all.Rows {
		SummarizeWith(view, &all.Rows[i].Row)
	}
	slices.Sort(all.Missing)
	all.Missing = slices.Compact(all.Missing)
	return all, nil
}

// A callKey links the events of one call. A call retains its request ID across rounds and nodes.
type callKey struct{ user, resource, id string }

// openCalls holds the events that a later event of the same call would replace.
type openCalls map[callKey][]*adminapi.AuditRow

func keyOf(row *adminapi.AuditRow) callKey {
	return callKey{row.User, row.ResourceID, row.Details.RequestID}
}

// openCallsIn returns the events of calls that were running, were waiting for an approval as a task, or
// may have moved to another node.
func openCallsIn(page *Answer) openCalls {
	open := make(openCalls)
	for i := range page.Rows {
		row := &page.Rows[i].Row
		d := &row.Details
		held := d.Task != "" && d.Denial == exchange.DeniedApproval.String()
		if d.RequestID != "" && isCall(row.Action) && (d.Outcome == Began || held || d.Cause == callcause.NodeLost) {
			open[keyOf(row)] = append(open[keyOf(row)], row)
		}
	}
	return open
}

// span returns the IDs of the calls, and the times of their first and last event.
func (o openCalls) span() (ids []string, first, last int64) {
	var times []int64
	for key, rows := range o {
		ids = append(ids, key.id)
		for _, row := range rows {
			times = append(times, row.Timestamp.UnixMicro())
		}
	}
	return ids, slices.Min(times), slices.Max(times)
}

// supersede removes the events that later replaces, and adds their IDs to replaced.
func (o openCalls) supersede(later *adminapi.AuditRow, replaced map[string]bool) {
	if !isCall(later.Action) && later.Action != repeatedResult {
		return
	}
	key := keyOf(later)
	o[key] = slices.DeleteFunc(o[key], func(row *adminapi.AuditRow) bool {
		replaced[row.ID] = later.Timestamp.After(row.Timestamp)
		return replaced[row.ID]
	})
	if len(o[key]) == 0 {
		delete(o, key)
	}
}

// dropSuperseded removes the events of page whose call has a later event. That event can be on another
// node, and need not match the filter of the page.
func (r *Reader) dropSuperseded(ctx context.Context, view *fsm.View, users []string, page *Answer) error {
	open, replaced := openCallsIn(page), make(map[string]bool)
	defer func() { page.Rows = slices.DeleteFunc(page.Rows, func(f Found) bool { return replaced[f.Row.ID] }) }()
	start, searched := time.Now(), int64(0)
	for i, window := range resultWindows {
		if len(open) == 0 || searched > time.Now().UnixMicro() {
			break
		}
		ids, first, last := open.span()
		searched = max(searched, first)
		q := Query{Oldest: true, Limit: MaxFound, Filter: Filter{Users: users, IDs: ids, Since: searched, Until: last + window.Microseconds()}}
		for len(open) > 0 && searched < q.Filter.Until {
			if nearDeadline(ctx) || i > 0 && time.Since(start) > extraSearchTime {
				page.Missing = append(page.Missing, "calls without a result may have ended after "+time.UnixMicro(searched).UTC().Format(time.RFC3339))
				return nil
			}
			later, err := r.Find(ctx, view, &q)
			if err != nil {
				return err
			}
			for i := range later.Rows {
				open.supersede(&later.Rows[i].Row, replaced)
			}
			page.Missing = append(page.Missing, later.Missing...)
			if q.After, searched = later.Reached, q.Filter.Until; q.After != nil {
				searched = q.After.Time
			}
		}
	}
	return nil
}

// nearDeadline reports whether other nodes would have too little time for another search.
func nearDeadline(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ok && time.Until(deadline) < extraSearchTime/2
}

// OmittedCalls describes the calls that the current audit settings do not record.
func OmittedCalls(view *fsm.View) (notes []string, err error) {
	s, err := view.AuditSettings(0)
	if err != nil {
		return nil, err
	}
	if !s.Calls {
		return []string{"calls are not recorded; to record them, run: mcpraft audit settings --calls"}, nil
	}
	for i, rule := range s.Rules {
		if rule.Level == record.AuditNone {
			notes = append(notes, fmt.Sprintf("audit rule %d omits the calls that it matches, unless they are rejected; to see it, run: mcpraft audit settings", i+1))
		}
	}
	return notes, nil
}
