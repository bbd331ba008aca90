package audit

import (
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// maxStoredChanges limits the result of StoredChanges.
const maxStoredChanges = 50_000

// isConfiguration reports whether r, which can be nil, records a change to the configuration. The other change
// events record activity, such as sign-ins, approvals and restarts of nodes.
func isConfiguration(r *record.ChangeRow) bool {
	if r == nil {
		return false
	}
	before, after, _ := fsm.Changed(r)
	if after == nil {
		after = before
	}
	switch after.(type) {
	case *record.Upstream, *record.OperationChanges, *record.Credential, *record.Virtual, *record.Token, *record.AccessSettings, *record.Role, *record.Grant, *record.Block,
		*record.Limit, *record.HidingRule, *record.Review, *record.Firewall, *record.AuditSettings, *record.SessionSettings, *record.Object, *record.Ownership, *record.Applied:
		return true
	}
	return r.Bytes > 0 // its values were too large
}

// StoredChanges returns the configuration changes that match f as they were stored, oldest first. missing is
// as in an Answer.
func (r *Reader) StoredChanges(ctx context.Context, view *fsm.View, f Filter) (events []record.ChangeRow, missing []string, err error) {
	f.Changes = true
	for q := (Query{Filter: f, Oldest: true, Limit: MaxFound, Stored: true}); ; {
		a, err := r.Find(ctx, view, &q)
		if err != nil {
			return nil, nil, err
		}
		for _, found := range a.Rows {
			if found.Change != nil {
				events = append(events, *found.Change)
			}
		}
		missing = slices.Compact(slices.Sorted(slices.Values(append(missing, a.Missing...))))
		switch {
		case a.Reached == nil:
			return events, missing, nil
		case len(events) > maxStoredChanges:
			return nil, nil, fault.New(fault.TooLarge, "cannot read more than %d change events at once", maxStoredChanges)
		case q.After != nil && *a.Reached == *q.After:
			return nil, nil, fault.New(fault.Unavailable, "cannot read the audit log: the search does not advance").WithHint("to check the nodes, run: mcpraft status")
		}
		q.After = a.Reached
	}
}

func inState(view *fsm.View, id string) bool {
	_, number, _ := auditstore.ParseID(id)
	_, err := view.Change(0, number)
	return err == nil
}

// Change returns the configuration events of the command that wrote the event with the given ID. It fails
// unless it has found all of them.
func (r *Reader) Change(ctx context.Context, view *fsm.View, id string) ([]record.ChangeRow, error) {
	row, err := r.Row(ctx, view, id)
	if err != nil {
		return nil, err
	}
	at := row.Timestamp.UnixMicro()
	events, missing, err := r.StoredChanges(ctx, view, Filter{Since: at, Until: at + 1})
	if err != nil {
		return nil, err
	}
	events = slices.DeleteFunc(events, func(e record.ChangeRow) bool { return e.Revision != row.Details.Revision })
	if len(events) == 0 {
		return nil, fault.New(fault.Invalid, "the event (%s) is not a configuration change", row.Action).
			WithHint("sign-ins, connected accounts and calls cannot be reverted; to list the configuration changes, run: mcpraft audit ls --changes")
	}
	// Both the state and the chains lose their oldest events first.
	previous := auditstore.ID(auditstore.Changes, events[0].Number-1)
	log, err := view.ChangeLog(0)
	if err != nil || inState(view, id) && (events[0].Number > log.First || log.First == 1) {
		return events, err
	}
	if len(missing) > 0 {
		return nil, fault.New(fault.Unavailable, "some events of the change can be missing: %s", strings.Join(missing, "; ")).WithHint("to check the nodes, run: mcpraft status")
	}
	if _, err = r.Row(ctx, view, previous); fault.Of(err) != fault.NotFound {
		return events, err
	} else if events[0].Number == 1 {
		return events, nil
	}
	return nil, fault.New(fault.Conflict, "some events of the change can be missing, because the audit log no longer has event %s", previous).
		WithHint("set the old values with commands; to see them, run: mcpraft audit show %s", id)
}
