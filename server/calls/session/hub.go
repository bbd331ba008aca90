package session

import (
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// Limits on a session's state on one node.
const (
	maxCalls       = 512 // detached calls; the others have request slots
	hubIdleTimeout = 10 * time.Second
)

// A hub holds a session's open calls and streams on this node. It is guarded by its shard's lock.
type hub struct {
	session   string // record ID
	client    string // client-facing session ID
	ttl       time.Duration
	revision  uint64                   // for a remote session, the last revision reported by its home node
	calls     map[record.ID]*Call      // in flight
	retained  map[record.ID]*stream    // streams of finished calls, for resumption
	finished  []record.ID              // in a shared session, the keys of retained, oldest first
	ringBytes atomic.Int64             // total for the streams in calls and retained
	takeovers map[record.ID]*takeover  // by the lost node's stream ID; nil until needed
	listeners []*Listener              // GET streams, oldest first
	listened  bool                     // a GET stream has been opened before
	remote    map[string]streamSummary // GET streams on other nodes; nil if none is open here
	settled   bool                     // GET stream state has been exchanged with all other nodes
	requests  pendingRequests          // requests to the client that belong to no call

	used time.Time
}

// hubOf returns a session's hub, creating it if necessary. sh.mu must be held.
func (sh *sessionShard) hubOf(session string) *hub {
	h := sh.hubs[session]
	if h == nil {
		h = &hub{session: session, calls: make(map[record.ID]*Call), retained: make(map[record.ID]*stream)}
		sh.hubs[session] = h
	}
	h.used = time.Now()
	return h
}

// hubFor is like hubOf but also stores the client-facing ID and TTL of l.
func (sh *sessionShard) hubFor(l *Live) *hub {
	h := sh.hubOf(l.Record.ID)
	h.client, h.ttl = l.ID, l.TTL()
	return h
}

// inUse reports whether the client has a call or GET stream open, which counts as activity.
func (h *hub) inUse() bool { return h.ttl > 0 && (len(h.calls) > 0 || len(h.listeners) > 0) }

// sweep removes expired and evicted streams and takeovers, and reports whether the hub can be deleted.
func (h *hub) sweep(now time.Time) (empty bool) {
	for id, st := range h.retained {
		if now.After(st.retainUntil) || st.evicted.Load() {
			h.drop(id)
		}
	}
	h.pruneTakeovers()
	return len(h.calls)+len(h.retained)+len(h.takeovers)+len(h.listeners)+h.requests.count() == 0 && now.Sub(h.used) > hubIdleTimeout
}

// drop discards the retained stream of a finished call.
func (h *hub) drop(id record.ID) {
	if st := h.retained[id]; st != nil {
		delete(h.retained, id)
		st.discard()
	}
}

// closeHub closes a session's GET streams on this node. If calls is set, because the session has
// ended, it also cancels the calls.
func (s *Sessions) closeHub(session string, cause *fault.Error, calls bool) {
	sh := s.shard(session)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if calls { // for the calls that have not been opened yet
		s.callStatuses.update(session, wholeSession, func(callStatus) callStatus { return cancelled })
		for a, e := range sh.arrivals {
			if e.session == session && !e.opened {
				a.cancelable().cancel(cause)
			}
		}
	}
	h := sh.hubs[session]
	if h == nil {
		return
	}
	for _, l := range h.listeners {
		l.close(cause)
	}
	if !calls {
		return
	}
	h.requests.close()
	for _, c := range h.calls {
		c.cancel(cause)
	}
	for id := range h.retained {
		h.drop(id)
	}
}
