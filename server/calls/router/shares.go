package router

import (
	"sync"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/session"
)

// maxWatched limits the resource subscriptions of one principal on a node, across
// subscriptions/listen requests and sessions.
const maxWatched = 4096

func tooMany(q *exchange.Request) *mcp.Error {
	return mcp.FromFault(fault.New(fault.Quota, "this caller is already subscribed to the maximum of %d resources on this node", maxWatched), q.ID)
}

// shares counts the resource subscriptions of each principal.
type shares struct {
	mu       sync.Mutex
	counts   map[record.Principal]int // has no zero entries
	sessions map[string]share         // each session's part of counts, by record ID
}

type share struct {
	of record.Principal
	n  int
}

// take reserves n subscriptions for p and reports whether they are within the limit.
func (s *shares) take(p record.Principal, n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counts[p]+n > maxWatched {
		return false
	}
	s.add(p, n)
	return true
}

// release releases n subscriptions of p.
func (s *shares) release(p record.Principal, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.add(p, -n)
}

// add adjusts the count of p. s.mu must be held.
func (s *shares) add(p record.Principal, n int) {
	if s.counts == nil {
		s.counts = make(map[record.Principal]int)
	}
	if s.counts[p] += n; s.counts[p] <= 0 {
		delete(s.counts, p)
	}
}

// set sets the subscription count of a session to n. It changes nothing and returns false if the
// principal would exceed the limit.
func (s *shares) set(l *session.Live, n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.sessions[l.Record.ID]
	more := n - before.n
	if more > 0 && s.counts[l.Record.Principal]+more > maxWatched {
		return false
	}
	if s.sessions == nil {
		s.sessions = make(map[string]share)
	}
	s.add(l.Record.Principal, more)
	s.sessions[l.Record.ID] = share{l.Record.Principal, n}
	return true
}

// end releases the subscriptions of a session.
func (s *shares) end(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.add(s.sessions[id].of, -s.sessions[id].n)
	delete(s.sessions, id)
}

// Release frees this node's subscription count for an ended session, given its record ID.
func (r *Router) Release(session string) { r.watching.end(session) }
