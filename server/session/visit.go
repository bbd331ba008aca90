package session

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// A session whose record another node has is a guest here. Its home tells of each change at once. Since that may be
// lost, and the home must know that a session with something open here is in use, it is also visited every
// visitInterval.

const (
	visitInterval = ReportInterval
	visitBatch    = 1024 // sessions of one message
)

// keepInTouch visits the homes of guests, and those that are absent, until ctx ends.
func (s *Sessions) keepInTouch(ctx context.Context) {
	tick := time.NewTicker(visitInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		guests, absent := s.guests(), s.absent.pending()
		for h := range absent {
			if guests[h] == nil {
				guests[h] = []string{}
			}
		}
		var crew supervise.Crew // a home that is silent delays no other
		for h, open := range guests {
			crew.Go(func() { s.visit(ctx, h, open, absent[h]) })
		}
		crew.Wait()
	}
}

// guests are the ids of the records of those that have something open here, by their homes.
func (s *Sessions) guests() map[home][]string {
	all := make(map[home][]string)
	s.eachHub(func(h *hub) {
		if at := homeOf(h.session); s.elsewhere(at) && h.inUse() {
			all[at] = append(all[at], h.session)
		}
	})
	return all
}

// visit tells a home which of its sessions are open here and which were given up, and takes up how they stand.
func (s *Sessions) visit(ctx context.Context, h home, open, givenUp []string) {
	for first := true; first || len(open) > 0; first = false {
		batch := open[:min(len(open), visitBatch)]
		a, err := askHome[conditions](ctx, &remote{s: s, home: h}, opVisit, &visitRequest{Home: h, Open: batch, GivenUp: givenUp})
		if err != nil {
			s.missed(h, open, fault.Of(err) == fault.NotFound)
			return
		}
		s.absent.back(h, givenUp)
		s.learn(a.Sessions)
		open, givenUp = open[len(batch):], nil
	}
}

// missed ends what is open of the guests of a home that did not answer, if they are gone or given up.
func (s *Sessions) missed(h home, open []string, gone bool) {
	if gone {
		s.absent.forget(h)
	}
	for _, id := range open {
		if gone || h.backend() == record.BackendMemory && s.absent.giveUp(h, id) {
			s.learn([]condition{{Session: id, State: record.Dead}})
		}
	}
}

// learn applies what homes say of their sessions to what this node holds of them.
func (s *Sessions) learn(list []condition) {
	for _, c := range list {
		if !s.elsewhere(homeOf(c.Session)) {
			continue
		}
		sh := s.shard(c.Session)
		sh.mu.Lock()
		h := sh.hubs[c.Session]
		if h == nil || h.revision != c.Revision {
			sh.tell(c.Session)
		}
		if h != nil {
			h.revision = c.Revision
		}
		sh.mu.Unlock()
		s.take(&Live{Record: record.Session{ID: c.Session, State: c.State, ByAdmin: c.ByAdmin}})
	}
}

func (s *Sessions) serveChanged(_ context.Context, from peer.From, q conditions) (empty, error) {
	if len(q.Sessions) > visitBatch || slices.ContainsFunc(q.Sessions, func(c condition) bool { return !c.State.Valid() }) {
		return empty{}, fault.New(fault.Invalid, "node %s tells of %d sessions, want at most %d, each in a known state", from.Node, len(q.Sessions), visitBatch)
	}
	s.learn(q.Sessions)
	return empty{}, nil
}
