package audit

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

const (
	anchorEvery       = time.Second     // interval between anchors while there are new blocks
	anchorLimit       = 5 * time.Second // timeout for proposing an anchor
	retentionInterval = time.Minute     // interval between retention runs
	copyRetryInterval = 5 * time.Second // retry interval while the copy is behind
)

// share copies sealed blocks to another node and anchors them in the replicated state, at most
// about once a second. Each node proposes its own anchors, so nothing has to collect them. share
// also applies retention and erasures.
func (l *Log) share(ctx context.Context) {
	if l.Ready(ctx) != nil {
		return
	}
	due, anchoredFormer := time.Now(), false
	for {
		timer := time.NewTimer(time.Until(due))
		select {
		case <-l.sealed:
		case <-l.erasures.wake:
		case <-timer.C:
			due = time.Now().Add(retentionInterval)
			l.retain(ctx)
		case <-ctx.Done():
			timer.Stop()
			return
		}
		timer.Stop()
		if !anchoredFormer {
			anchoredFormer = l.anchorFormer(ctx) == nil
		}
		l.erase(ctx)
		l.send(ctx)
		if err := l.anchor(ctx); err != nil && ctx.Err() == nil {
			l.log.Debug("cannot record the audit log position in the cluster", "err", err)
			due = time.Now().Add(anchorEvery)
		}
		if l.updateCopyLag(); l.metrics.behind.Load() != 0 && time.Until(due) > copyRetryInterval {
			due = time.Now().Add(copyRetryInterval)
		}
		_ = wait.Sleep(ctx, anchorEvery*9/10)
	}
}

// anchor records the latest block of this node's chain in the replicated state.
func (l *Log) anchor(ctx context.Context) error {
	c := l.chain.Load()
	if c == nil {
		return nil
	}
	h := c.Head()
	head := record.AuditHead{Chain: c.name, Block: h.Number, Hash: h.Hash, Row: lastRow(h), Copy: l.sender.to, Copied: l.sender.row}
	if h.Number == 0 || head == l.anchored {
		return nil
	}
	floor, former, err := auditstore.Floor(c.dir)
	if err != nil {
		return err
	}
	sent := head
	sent.Floor, sent.Former = floor, former.Hash
	if err := l.propose(ctx, &fsm.AnchorAudit{Heads: []record.AuditHead{sent}}); err != nil {
		return err
	}
	l.anchored = head
	return nil
}

func (l *Log) propose(ctx context.Context, c fsm.Command) error {
	ctx, cancel := context.WithTimeout(ctx, anchorLimit)
	defer cancel()
	_, err := l.node.Propose(ctx, raftnode.Request{Actor: l.c.Actor, Command: c})
	return err
}

// maxMoved is the maximum number of change events that are moved in one batch.
const maxMoved = 1000

// move is the leader task that copies change events from the replicated state to the leader's
// chain, which can hold more of them.
func (l *Log) move(ctx context.Context, _ raftnode.Term) error {
	for {
		more, err := l.moveBatch(ctx)
		if err != nil {
			return err
		}
		if more {
			continue
		}
		select {
		case <-l.changes:
			_ = wait.Sleep(ctx, anchorEvery)
		case <-ctx.Done():
			return nil
		}
	}
}

func (l *Log) moveBatch(ctx context.Context) (more bool, err error) {
	rows, last, err := l.pendingChanges(ctx)
	if err != nil || len(rows) == 0 {
		return false, err
	}
	saved := make(chan error, len(rows))
	for _, row := range rows {
		if !l.queue.put(&rawEvent{row: row, required: true, saved: saved}) {
			return false, notRecordedError("%d events are waiting to be written to disk", maxWaiting)
		}
	}
	for range rows { // the events can be in several writes, each of which can fail
		select {
		case err = <-saved:
		case <-ctx.Done():
			return false, nil
		}
		if err != nil {
			return false, err
		}
	}
	return len(rows) == maxMoved, l.propose(ctx, &fsm.AnchorAudit{Moved: last})
}

// pendingChanges returns the oldest change events that are not in a chain yet, and the number of
// the last of them. If the state has lost events, an event that reports the loss comes first.
func (l *Log) pendingChanges(ctx context.Context) (rows []*auditstore.Row, last uint64, err error) {
	view, _, err := l.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, 0, err
	}
	defer view.Close()
	log, err := view.ChangeLog(0)
	if err != nil {
		return nil, 0, err
	}
	if log.Lost > 0 {
		l.log.Error("change events were removed before they reached the audit log", "events", log.Lost)
		rows = append(rows, l.missing(log.Lost))
	}
	for change, err := range view.Changes(0, log.Moved) {
		if err != nil {
			return nil, 0, err
		}
		data, err := record.Marshal(&change)
		if err != nil {
			return nil, 0, err
		}
		row := &auditstore.Row{
			Time: change.Date().Time().UnixMicro(), User: UserOf(change.Actor), Action: change.Origin.Action,
			Address: change.Origin.Address, Agent: change.Origin.Agent, Details: auditstore.Details{Outcome: "ok", Change: data},
		}
		row.Type, row.Resource = resourceOf(change.On)
		rows, last = append(rows, row), change.Number
		if len(rows) == maxMoved {
			break
		}
	}
	return rows, last, nil
}
