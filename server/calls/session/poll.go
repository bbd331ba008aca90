package session

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// A "guest" is a session whose record is on another node, its home node. The home node reports each
// change immediately. This node also polls the home node every pollInterval, because a
// report can be lost and because the home node must learn that a session with open calls or streams
// here is in use.

const (
	pollInterval = ReportInterval
	pollBatch    = 1024 // sessions per message
)

// pollHomes polls the home nodes of guests, and unresponsive home nodes, until ctx is done.
func (s *Sessions) pollHomes(ctx context.Context) {
	tick := aligned.NewTicker(pollInterval)
	defer tick.Stop()
	for wait.For(ctx, tick.C) == nil {
		guests, absent := s.activeRemoteSessions(), s.absent.pending()
		for h := range absent {
			if guests[h] == nil {
				guests[h] = []string{}
			}
		}
		var crew supervise.Crew // an unresponsive home node must not delay the others
		for h, open := range guests {
			crew.Go(func() { s.pollHome(ctx, h, open, absent[h]) })
		}
		crew.Wait()
	}
}

// activeRemoteSessions returns the record IDs of the guests with an open call or stream, grouped by
// home.
func (s *Sessions) activeRemoteSessions() map[home][]string {
	all := make(map[home][]string)
	s.eachHub(func(h *hub) {
		if at := homeOf(h.session); s.isRemote(at) && h.inUse() {
			all[at] = append(all[at], h.session)
		}
	})
	return all
}

// pollHome reports the open and abandoned sessions to their home node and applies the status that
// it returns.
func (s *Sessions) pollHome(ctx context.Context, h home, open, givenUp []string) {
	for first := true; first || len(open) > 0; first = false {
		batch := open[:min(len(open), pollBatch)]
		a, err := callHome(ctx, &remote{s: s, home: h}, opPoll, pollRequest{Home: h, Open: batch, GivenUp: givenUp})
		if err != nil {
			s.pollFailed(h, open, fault.Of(err) == fault.NotFound)
			return
		}
		s.absent.back(h, givenUp)
		s.applyStatus(a.Sessions)
		open, givenUp = open[len(batch):], nil
	}
}

// pollFailed handles a failed poll of h. It closes the calls and streams of the guests that are
// gone or abandoned.
func (s *Sessions) pollFailed(h home, open []string, gone bool) {
	if gone {
		s.absent.remove(h)
	}
	for _, id := range open {
		if gone || h.backend() == record.BackendMemory && s.absent.recordFailure(h, id) {
			s.applyStatus([]sessionStatus{{Session: id, State: record.Dead}})
		}
	}
}

// applyStatus applies the session status reported by home nodes to the local state.
func (s *Sessions) applyStatus(list []sessionStatus) {
	for _, c := range list {
		if !s.isRemote(homeOf(c.Session)) {
			continue
		}
		sh := s.shard(c.Session)
		sh.mu.Lock()
		h := sh.hubs[c.Session]
		if h == nil || h.revision != c.Revision {
			sh.notifyFollowers(c.Session)
		}
		if h != nil {
			h.revision = c.Revision
		}
		sh.mu.Unlock()
		s.applyChange(&Live{Record: record.Session{ID: c.Session, State: c.State, ByAdmin: c.ByAdmin}})
	}
}

func (s *Sessions) serveChanged(_ context.Context, from peer.From, q pollResponse) (empty, error) {
	if len(q.Sessions) > pollBatch || slices.ContainsFunc(q.Sessions, func(c sessionStatus) bool { return !c.State.Valid() }) {
		return empty{}, fault.New(fault.Invalid, "node %s reported %d sessions; must be at most %d, each in a known state", from.Node, len(q.Sessions), pollBatch)
	}
	s.applyStatus(q.Sessions)
	return empty{}, nil
}
