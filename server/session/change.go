package session

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	changeWait     = 5 * time.Second // for a leader
	changeAttempts = 8               // of a change that others overtake
	moveTimeout    = 10 * time.Second
	maxMoves       = 8192 // sessions that wait to be made active
	movesAtOnce    = 256  // sessions in one command
	movesPause     = 100 * time.Millisecond
)

// propose appends command for the session's principal and returns where it is.
func (s *Sessions) propose(ctx context.Context, l *Live, command fsm.Command) (raftnode.Receipt, error) {
	return s.Change(ctx, l.Record.ID, raftnode.Request{Actor: l.Record.Principal, Command: command})
}

// activate makes l active, in the background: a request does not wait for the
// log. What is lost is tried again by the next request.
func (s *Sessions) activate(l *Live) {
	if !l.moving.CompareAndSwap(false, true) {
		return
	}
	select {
	case l.ledger.moves <- l:
	default:
		l.moving.Store(false)
	}
}

// move makes sessions active until ctx ends. Nobody waits for it, and a command
// that comes alone costs every node an entry of the log: so there is a pause behind
// each, and the sessions that come meanwhile share the next one.
func (s *Sessions) move(ctx context.Context, g *ledger) {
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
		select {
		case <-ctx.Done():
			return
		case <-time.After(movesPause):
		}
	}
}

// waiting is first and those behind it, at most movesAtOnce.
func (g *ledger) waiting(first *Live) []*Live {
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

func (s *Sessions) moveToActive(ctx context.Context, g *ledger, list []*Live) {
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	ids := make([]string, len(list))
	for i, l := range list {
		defer l.moving.Store(false)
		ids[i] = l.Record.ID
	}
	_, err := g.Propose(ctx, raftnode.Request{Actor: s.c.Actor, Command: &fsm.ActivateSessions{IDs: ids}})
	if err != nil {
		s.log.Debug("sessions that are used could not be made active yet", "sessions", len(list), "error", err)
	}
}

// byClient is the reason of a session that End has ended, upstream sessions and all.
const byClient = "ended by its client"

// End ends a session for its client: it is terminating, its streams end on all
// nodes, letGo is called to let its upstream sessions go, and then it is dead. An
// error of letGo is logged; it does not keep the session alive, and neither does a
// client that hangs up meanwhile. If this node fails in between, the session expires.
func (s *Sessions) End(ctx context.Context, l *Live, letGo func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), changeWait)
	defer cancel()
	_, err := s.propose(ctx, l, &fsm.MoveSession{ID: l.Record.ID, To: record.Terminating, Reason: byClient})
	if kind := fault.Of(err); err != nil && kind != fault.Conflict { // a conflict: it is being ended already
		return gone(err)
	}
	if letGo != nil {
		if err := letGo(ctx); err != nil {
			s.log.WarnContext(ctx, "upstream sessions of a session that ended", "error", err)
		}
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), changeWait) // letGo may have used ctx up
	defer cancel()
	receipt, err := s.propose(last, l, &fsm.MoveSession{ID: l.Record.ID, To: record.Dead, Reason: byClient})
	if fault.Of(err) == fault.Conflict {
		err = nil
	}
	return s.changedAt(last, receipt, err) // what was ended here is unknown here
}

// gone gives a session that has ended meanwhile the error of one that has ended.
func gone(err error) error {
	if fault.Of(err) == fault.NotFound {
		return errNoSession()
	}
	return err
}

// SetLogLevel notes what logging/setLevel asked for. It is committed when it
// returns nil.
func (s *Sessions) SetLogLevel(ctx context.Context, l *Live, level string) error {
	ctx, cancel := context.WithTimeout(ctx, changeWait)
	defer cancel()
	receipt, err := s.propose(ctx, l, &fsm.UpdateSession{ID: l.Record.ID, LogLevel: &level})
	return s.changedAt(ctx, receipt, err)
}

// changedAt waits until this node's replica has the change, so that the client's
// next request here finds it; err is that of the change.
func (s *Sessions) changedAt(ctx context.Context, receipt raftnode.Receipt, err error) error {
	if err != nil || receipt.Index == 0 { // what is not in the log is applied before it is answered
		return gone(err)
	}
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any, MinIndex: receipt.Index})
	if err != nil {
		s.log.Debug("a change is committed and not yet here", "index", receipt.Index, "error", err)
		return nil
	}
	view.Close()
	return nil
}
