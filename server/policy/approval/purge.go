package approval

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	retention   = 24 * time.Hour // of an approval after it has ended
	maxRetained = 5000           // ended approvals; beyond this, the oldest are removed early

	minPause  = 100 * time.Millisecond // between two scans
	scanShare = 20                     // the pause is at least this many times as long as the scan
)

// repeat calls step after each change, and at the time that step returns unless it is zero.
func repeat(ctx context.Context, changed <-chan struct{}, step func() (next time.Time, scan time.Duration, err error)) error {
	for {
		next, scan, err := step()
		if err != nil {
			return err
		}
		var due <-chan time.Time
		if !next.IsZero() {
			due = time.After(time.Until(next))
		}
		if wait.Sleep(ctx, max(minPause, scanShare*scan)) != nil {
			return nil
		}
		select {
		case <-due:
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// earliest returns the earlier of two times, of which the first can be zero.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || b.Before(a) {
		return b
	}
	return a
}

// Purge ends expired and outdated approvals and removes old approvals, until ctx is done. It runs on
// the leader.
func (a *Approvals) Purge(ctx context.Context, term raftnode.Term) error {
	defer a.pending.Set(0)
	return repeat(ctx, a.toPurge, func() (next time.Time, scan time.Duration, err error) {
		var command fsm.PurgeApprovals
		began := time.Now()
		err = a.read(ctx, raftnode.Any, func(view *fsm.View) (err error) {
			next, err = a.planPurge(view, &command)
			return err
		})
		if scan = time.Since(began); err != nil || len(command.Expire)+len(command.Cancel)+len(command.Remove) == 0 {
			return next, scan, err
		}
		receipt, err := a.node.Propose(ctx, raftnode.Request{Actor: a.c.Actor, Term: uint64(term), Command: &command})
		if counts, _ := receipt.Outcome.Counts(); err == nil {
			a.outcomes.WithLabelValues(record.ApprovalExpired.String()).Add(float64(counts.Changed))
		}
		return next, scan, err
	})
}

// planPurge fills command, and returns when the next purge is due.
func (a *Approvals) planPurge(view *fsm.View, command *fsm.PurgeApprovals) (next time.Time, err error) {
	now, active := TimeIn(view, a.node.Now()), map[record.ApprovalState]uint64{}
	for _, state := range []record.ApprovalState{record.ApprovalPending, record.ApprovalApproved} {
		for stored, err := range view.ApprovalsIn(0, state, 0) {
			if err != nil {
				return next, err
			}
			active[state]++
			next = earliest(next, view.Date(stored.Expires).Time())
			if stored.StateAt(view.Meta().Timeline, now) != state && len(command.Expire) < fsm.MaxPurgeBatch {
				command.Expire = append(command.Expire, stored.ID)
			} else if (outdated(view, &stored) || hasLeaver(view, &stored)) && len(command.Cancel) < fsm.MaxPurgeBatch {
				command.Cancel = append(command.Cancel, stored.ID)
			}
		}
	}
	a.pending.Set(float64(active[record.ApprovalPending]))
	ended, err := view.StoredApprovals(0)
	if err != nil {
		return next, err
	}
	ended -= active[record.ApprovalPending] + active[record.ApprovalApproved]
	for stored, err := range view.Approvals(0, 0) {
		switch until := stored.Updated.Add(retention); {
		case err != nil:
			return next, err
		case ended == 0, len(command.Remove) == fsm.MaxPurgeBatch:
			return next, nil
		case stored.State.Active():
		case ended <= maxRetained && until > now: // approvals end roughly in the order of their IDs
			return earliest(next, view.Date(until).Time()), nil
		default:
			command.Remove = append(command.Remove, stored.ID)
			ended--
		}
	}
	return next, nil
}

// hasLeaver reports whether the identity provider has deactivated a user behind the request or a decision since.
func hasLeaver(view *fsm.View, a *record.Approval) bool {
	left := func(p record.Party, since record.LogTime) bool {
		return slices.ContainsFunc(append(slices.Clip(p.Creators), p.Principal), func(user record.Principal) bool {
			u, _ := view.DirectoryUser(0, user) // a call checks the users again
			return u.Deactivated != 0 && u.Deactivated >= since
		})
	}
	return left(a.Requester, a.Created) || slices.ContainsFunc(a.Decisions, func(d record.Decision) bool { return left(d.By, d.At) })
}

// outdated reports whether the upstream or a guardrail of a was changed or removed after a was
// requested. Their revisions are part of the binding, so no call can use a anymore.
func outdated(view *fsm.View, a *record.Approval) bool {
	changed := func(updated record.LogTime, err error) bool {
		return fault.Of(err) == fault.NotFound || err == nil && updated > a.Created
	}
	u, err := view.Upstream(0, a.Server)
	return changed(u.Updated, err) || slices.ContainsFunc(a.Guardrails, func(name string) bool {
		o, err := view.Object(0, record.GuardrailKind, name)
		return changed(o.Updated, err)
	})
}
