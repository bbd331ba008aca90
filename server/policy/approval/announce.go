package approval

import (
	"context"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

// Alarm is raised on the leader while it cannot deliver a notification.
const Alarm = "approval_notification"

// A receiver is a guardrail that notifies, with its URL.
type receiver struct {
	*record.Guardrail
	name    string
	address string
	err     error // why address is unknown
}

// Announce delivers the notifications for pending approvals at least once, until ctx is done. It runs
// on the leader.
func (a *Approvals) Announce(ctx context.Context, term raftnode.Term) error {
	defer a.node.Clear(Alarm)
	crew, ctx := supervise.NewCrew(ctx)
	defer crew.Stop()
	box := newOutbox()
	return repeat(ctx, a.toAnnounce, func() (next time.Time, scan time.Duration, err error) {
		var approvals []record.Approval
		var receivers map[string]*receiver
		began := time.Now()
		err = a.read(ctx, raftnode.Any, func(view *fsm.View) (err error) {
			approvals, receivers, err = unannounced(view, a.node.Now())
			return err
		})
		if scan = time.Since(began); err != nil {
			return next, scan, err
		}
		for _, to := range receivers {
			if to != nil {
				to.address, to.err = a.addressOf(ctx, to.Guardrail)
			}
		}
		announced, failure := box.update(approvals, receivers)
		due, next := box.start(time.Now())
		for _, d := range due {
			crew.Go(func() {
				err := a.notify(ctx, d.to, &d.approval)
				box.finish(d, err, time.Now())
				wait.Wake(a.toAnnounce)
			})
		}
		if failure == nil || ctx.Err() != nil { // the end of the term cancels deliveries
			a.node.Clear(Alarm)
		} else {
			a.node.Raise(Alarm, fmt.Sprintf("%s; to see what is waiting, run: mcpraft approvals ls", redact.Message(failure.Error())))
		}
		if len(announced) > 0 { // the change causes another scan, which finds the rest
			command := &fsm.PurgeApprovals{Announced: announced[:min(len(announced), fsm.MaxPurgeBatch)]}
			_, err = a.node.Propose(ctx, raftnode.Request{Actor: a.c.Actor, Term: uint64(term), Command: command})
		}
		return next, scan, err
	})
}

// unannounced returns the pending approvals that need notifications, and their receivers by guardrail.
func unannounced(view *fsm.View, now time.Time) (approvals []record.Approval, receivers map[string]*receiver, err error) {
	receivers = make(map[string]*receiver)
	for stored, err := range view.ApprovalsIn(0, record.ApprovalPending, 0) {
		if err != nil {
			return nil, nil, err
		}
		if !stored.Announce || stored.StateAt(view.Meta().Timeline, TimeIn(view, now)) != record.ApprovalPending {
			continue
		}
		approvals = append(approvals, stored)
		for _, name := range stored.Guardrails {
			if _, known := receivers[name]; known {
				continue
			}
			if receivers[name], err = receiverOf(view, name); err != nil {
				return nil, nil, err
			}
		}
	}
	return approvals, receivers, nil
}

// receiverOf returns nil if the guardrail was removed or does not notify.
func receiverOf(view *fsm.View, name string) (*receiver, error) {
	o, err := view.Object(0, record.GuardrailKind, name)
	if fault.Of(err) == fault.NotFound {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	spec, err := o.Decode()
	if g, ok := spec.(*record.Guardrail); ok && g.Notifies() {
		return &receiver{Guardrail: g, name: name}, nil
	}
	return nil, err
}
