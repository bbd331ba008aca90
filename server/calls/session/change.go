package session

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	changeWait     = 5 * time.Second // how long to wait for a leader
	changeAttempts = 8               // attempts at a change that conflicts with others
	moveTimeout    = 10 * time.Second
	maxMoves       = 8192 // sessions queued for activation
	movesAtOnce    = 256  // sessions per command
	movesPause     = 100 * time.Millisecond
)

// propose proposes command on behalf of the session's principal.
func (s *Sessions) propose(ctx context.Context, l *Live, command fsm.Command) (raftnode.Receipt, error) {
	return s.Change(ctx, l.Record.ID, raftnode.Request{Actor: l.Record.Principal, Command: command})
}

// activate queues l for activation in the background, so that the request does not wait for the
// log. If the activation is dropped, the next request retries it.
func (s *Sessions) activate(l *Live) {
	if !l.moving.CompareAndSwap(false, true) {
		return
	}
	select {
	case l.local.moves <- l:
	default:
		l.moving.Store(false)
	}
}

// move activates queued sessions until ctx is done. No request waits for it, and each separate
// command costs every node a log entry, so move pauses after a command to batch the sessions that
// arrive in the meantime.
func (s *Sessions) move(ctx context.Context, g *localStore) {
	for {
		select {
		case <-ctx.Done():
			return
		case first := <-g.moves:
			s.moveToActive(ctx, g, g.waiting(first))
		}
		if len(g.moves) >= movesAtOnce {
			continue
		}
		if wait.Sleep(ctx, movesPause) != nil {
			return
		}
	}
}

// waiting returns first and the sessions queued after it, up to movesAtOnce in total.
func (g *localStore) waiting(first *Live) []*Live {
	list := []*Live{first}
	for len(list) < movesAtOnce {
		select {
		case l := <-g.moves:
			list = append(list, l)
		default:
			return list
		}
	}
	return list
}

func (s *Sessions) moveToActive(ctx context.Context, g *localStore, list []*Live) {
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	ids := make([]string, len(list))
	for i, l := range list {
		defer l.moving.Store(false)
		ids[i] = l.Record.ID
	}
	_, err := g.Propose(ctx, raftnode.Request{Actor: s.actor, Command: &fsm.ActivateSessions{IDs: ids}})
	if err != nil {
		s.log.Debug("cannot mark sessions as active yet", "sessions", len(list), "error", err)
	}
}

// byClient is the reason recorded by End, which also closes the upstream sessions.
const byClient = "ended by its client"

// End ends a session at its client's request. It marks the session as terminating, which closes its
// streams on all nodes, calls release to close the upstream sessions, and marks the session as
// dead. An error from release is logged. Neither that error nor a client disconnect keeps the
// session alive. If this node fails partway, the session expires.
func (s *Sessions) End(ctx context.Context, l *Live, release func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), changeWait)
	defer cancel()
	_, err := s.propose(ctx, l, &fsm.MoveSession{ID: l.Record.ID, To: record.Terminating, Reason: byClient})
	if kind := fault.Of(err); err != nil && kind != fault.Conflict { // Conflict means it is already ending
		return endedIfNotFound(err)
	}
	if release != nil {
		if err := release(ctx); err != nil {
			s.log.WarnContext(ctx, "cannot close the upstream sessions of an ended session", "error", err)
		}
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), changeWait) // release may have exhausted ctx
	defer cancel()
	receipt, err := s.propose(last, l, &fsm.MoveSession{ID: l.Record.ID, To: record.Dead, Reason: byClient})
	if fault.Of(err) == fault.Conflict {
		err = nil
	}
	return s.changedAt(last, receipt, err) // so that this node no longer serves the session
}

// endedIfNotFound converts a NotFound error to the standard error for an ended session.
func endedIfNotFound(err error) error {
	if fault.Of(err) == fault.NotFound {
		return errNoSession()
	}
	return err
}

// SetLogLevel stores the level requested by logging/setLevel. If it returns nil, the change is
// committed.
func (s *Sessions) SetLogLevel(ctx context.Context, l *Live, level string) error {
	ctx, cancel := context.WithTimeout(ctx, changeWait)
	defer cancel()
	receipt, err := s.propose(ctx, l, &fsm.UpdateSession{ID: l.Record.ID, LogLevel: &level})
	return s.changedAt(ctx, receipt, err)
}

// changedAt waits until the local replica has applied a change, so that the client's next request
// to this node sees it. receipt and err are the result of proposing the change.
func (s *Sessions) changedAt(ctx context.Context, receipt raftnode.Receipt, err error) error {
	if err != nil || receipt.Index == 0 { // a change outside the log is already applied
		return endedIfNotFound(err)
	}
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any, MinIndex: receipt.Index})
	if err != nil {
		s.log.Debug("change is committed but not yet applied on this node", "index", receipt.Index, "error", err)
		return nil
	}
	view.Close()
	return nil
}
