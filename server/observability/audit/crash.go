package audit

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// A call that can change something has an entry in the file of running calls, from before it is sent until
// its first event is in the journal. The entry belongs to the call's rawEvent, first in the list of running
// calls and then in the queue. After a crash, the next process queues the remaining entries as events.

// changing lists the actions other than tool calls that can change something at an upstream.
var changing = map[action]bool{
	actions[mcp.TasksUpdate]: true, actions[mcp.TasksCancel]: true,
	actions[mcp.EventsSubscribe]: true, actions[mcp.EventsUnsubscribe]: true, other: true,
}

// enter adds n to the file of running calls, if n can change something and the settings record it. It
// includes read-only tools, because only their server vouches for that hint.
func (l *Log) enter(n *rawEvent, r *rules) error {
	q := n.request
	canChange := n.action.kind == record.PatternTool || changing[n.action]
	if !canChange || r.of(&q.Caller, n.on()).Level == record.AuditNone {
		return nil
	}
	row := n.identity(q)
	details := &row.Details
	details.Outcome = exchange.Lost.String()
	details.Error = fault.OutcomeUnknown.String()
	details.Cause = callcause.NodeLost
	details.Endpoint = safetext.Truncate(q.Path(), maxEndpoint, "…")
	if q.Session != "" {
		details.Session = l.redactor.HashSession(q.Session)
	}
	if r.Drop {
		n.entry, _ = l.file.Add(&row, 0) // the settings allow a call without an entry
		return nil
	}
	entry, err := l.file.Add(&row, saveLimit)
	if err != nil {
		return notRecordedError("%v", err)
	}
	n.entry = entry
	return nil
}

// recoverCalls opens the file of running calls, and queues the events that an earlier process did not write.
func (l *Log) recoverCalls() {
	latest, _ := l.latestChain() // Run reports disk errors
	file, left := l.c.Disk.OpenRunning(l.dir, chainOf(l.c.Self, latest), auditstore.SpillDir())
	l.file = file
	for _, u := range left {
		if u.Row == nil {
			u.Row = l.missing(uint64(-u.Entry))
		}
		l.queue.put(&rawEvent{row: u.Row, entry: u.Entry})
	}
	l.erasures.late.Store(len(left) > 0) // their users can have been erased since
}

// reserve makes the file of running calls ready. watch reports a failure.
func (l *Log) reserve(create bool) {
	_ = l.reserving.do(func() error { return l.file.Reserve(create) })
}

// put queues n. If the queue is full, it counts the event as lost and releases its entry.
func (l *Log) put(n *rawEvent) {
	if !l.queue.put(n) {
		l.file.Release(n.entry)
	}
}

// release releases the entries of notes.
func (l *Log) release(notes []rawEvent) {
	l.entryBuf = l.entryBuf[:0]
	for i := range notes {
		n := &notes[i]
		l.entryBuf = append(l.entryBuf, n.entry)
		if n.entry > 0 && n.row != nil { // recovered
			l.erasures.blockReceived(n.row.Time)
		}
	}
	l.file.Release(l.entryBuf...)
}

// resealRunning waits until the entries with an earlier key are released. That takes about
// longCallThreshold, unless events cannot be written.
func (l *Log) resealRunning(did func(examined, written int64) error) error {
	for deadline := time.Now().Add(saveLimit); time.Now().Before(deadline); {
		if done, err := l.file.Resealed(); done || err != nil {
			return err
		}
		if err := did(0, 0); err != nil {
			return err
		}
		_ = wait.Sleep(context.Background(), watchEvery)
	}
	return fault.New(fault.Unavailable, "cannot encrypt the running calls again: their audit events are not written yet")
}

// Close releases the file of running calls. Call it after Run has returned for the last time.
func (l *Log) Close() error { return l.file.Close() }
