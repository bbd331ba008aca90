package session

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// This file implements the home node's side of remote.go and poll.go. A session is "exported" once
// another node has requested its record. The home node notifies or queries other nodes only about
// exported sessions.

const (
	notifyTimeout = time.Second // timeout for notifying other nodes of changes

	// abandonedReason is the reason recorded for a session that another node reported to its client
	// as gone.
	abandonedReason = "given up while its node was out of reach"
)

// hosted returns the localStore of h. If h is not local, it refers to a disk that this node no
// longer has, and the error is of kind NotFound.
func (s *Sessions) hosted(h home) (*localStore, error) {
	if !h.valid() || s.isRemote(h) {
		return nil, errNoSession()
	}
	return s.localStoreOf(h)
}

// export marks a session as exported and returns the result of read. It marks first, so that other
// nodes are notified of every change after the read.
func (s *Sessions) export(recordID string, read func() (record.Session, error)) (record.Session, error) {
	sh := s.shard(recordID)
	sh.mu.Lock()
	_, was := sh.exported[recordID]
	sh.exported[recordID] = struct{}{}
	sh.mu.Unlock()
	r, err := read()
	if !was && (err != nil || r.State == record.Dead) {
		s.toNotify.add(recordID, "") // notifyPeers unmarks it if it has ended; another request may hold it by now
	}
	return r, err
}

func (s *Sessions) isExported(recordID string) bool {
	sh := s.shard(recordID)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	_, is := sh.exported[recordID]
	return is
}

func (s *Sessions) serveRecord(ctx context.Context, _ peer.From, q recordRequest) (a recordResponse, err error) {
	g, err := s.hosted(homeOf(q.Session))
	if err != nil {
		return a, err
	}
	if !q.Call.IsZero() {
		a.Call, err = g.call(ctx, q.Call)
		return a, err
	}
	a.Session, err = s.export(q.Session, func() (record.Session, error) {
		if q.ID == "" {
			return g.session(ctx, q.Session, raftnode.ReadOptions{Mode: raftnode.Any})
		}
		if named, _ := RecordID(q.ID); named != q.Session {
			return record.Session{}, errNoSession()
		}
		l, err := s.Get(ctx, q.ID, q.User)
		if err != nil {
			return record.Session{}, err
		}
		return l.Record, nil
	})
	return a, err
}

func (s *Sessions) servePropose(ctx context.Context, from peer.From, q proposeRequest) (proposeResponse, error) {
	g, err := s.hosted(q.Home)
	if err != nil {
		return proposeResponse{}, err
	}
	p, err := fsm.DecodeProposal(q.Proposal)
	if err != nil {
		return proposeResponse{}, err
	}
	switch p.Command.(type) {
	case *fsm.MoveSession, *fsm.UpdateSession, *fsm.BindSession, *fsm.PutCalls, *fsm.DropCalls:
	default:
		return proposeResponse{}, fault.New(fault.Invalid, "node %s proposed %s, which does not change an existing session", from.Node, fsm.CommandName(p.Command))
	}
	receipt, err := g.Propose(ctx, raftnode.Request{Actor: p.Actor, RequestID: p.RequestID, Idempotency: p.Idempotency, Command: p.Command})
	if err != nil && receipt.Outcome.Kind == 0 { // not a rejection
		return proposeResponse{}, err
	}
	return proposeResponse{Outcome: receipt.Outcome, Replayed: receipt.Outcome.Replayed}, nil
}

func (s *Sessions) servePoll(ctx context.Context, from peer.From, q pollRequest) (a pollResponse, err error) {
	if len(q.Open) > pollBatch || len(q.GivenUp) > pollBatch {
		return a, fault.New(fault.Invalid, "node %s reported %d and %d sessions, the limit is %d of each", from.Node, len(q.Open), len(q.GivenUp), pollBatch)
	}
	g, err := s.hosted(q.Home)
	if err != nil {
		return a, err
	}
	for _, id := range q.GivenUp {
		receipt, err := g.Propose(ctx, raftnode.Request{Actor: s.actor, Command: &fsm.MoveSession{ID: id, To: record.Dead, Reason: abandonedReason}})
		if err != nil && receipt.Outcome.Kind == 0 { // a rejection means that it has already ended
			return a, err
		}
	}
	for _, id := range q.Open {
		r, err := s.export(id, func() (record.Session, error) { return recordOrTombstone(ctx, g, id) })
		if err != nil {
			return a, err
		}
		if r.State.Live() {
			g.activity.Touch(id, time.Duration(r.TTL)*time.Millisecond)
		}
		a.Sessions = append(a.Sessions, conditionOf(&r))
	}
	return a, nil
}

// recordOrTombstone returns a session's record, or a tombstone if the record does not exist.
func recordOrTombstone(ctx context.Context, k recordStore, id string) (record.Session, error) {
	r, err := k.session(ctx, id, raftnode.ReadOptions{Mode: raftnode.Any})
	if fault.Of(err) == fault.NotFound {
		return record.Session{ID: id, State: record.Dead}, nil
	}
	return r, err
}

func conditionOf(r *record.Session) sessionStatus {
	return sessionStatus{Session: r.ID, State: r.State, ByAdmin: r.ByAdmin, Revision: r.Revision}
}

// watchLocal is like watch, but for this node's local stores.
func (s *Sessions) watchLocal(changes []fsm.Change) {
	s.watch(changes)
	for _, c := range changes {
		if c.Kind == fsm.ChangedSession && s.isExported(c.Key) {
			s.toNotify.add(c.Key, "")
		}
	}
}

// notifyPeers notifies the other nodes of changes to exported sessions until ctx is done.
func (s *Sessions) notifyPeers(ctx context.Context) {
	for wait.For(ctx, s.toNotify.ready) == nil {
		for batch := range slices.Chunk(slices.Collect(maps.Keys(s.toNotify.take())), pollBatch) {
			callPeers(ctx, s, notifyTimeout, opChanged, pollResponse{Sessions: s.conditionsOf(ctx, batch)})
		}
	}
}

// conditionsOf returns the status of exported sessions and removes the dead ones from the exported
// set.
func (s *Sessions) conditionsOf(ctx context.Context, ids []string) (list []sessionStatus) {
	for _, id := range ids {
		r := record.Session{ID: id, State: record.Dead}
		if g, err := s.hosted(homeOf(id)); err == nil {
			if r, err = recordOrTombstone(ctx, g, id); err != nil {
				continue // the next poll picks it up
			}
		}
		list = append(list, conditionOf(&r))
		if r.State == record.Dead {
			sh := s.shard(id)
			sh.mu.Lock()
			delete(sh.exported, id)
			sh.mu.Unlock()
		}
	}
	return list
}
