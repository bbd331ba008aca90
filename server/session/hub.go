package session

import (
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// Bounds of what a session holds on one node.
const (
	maxCalls = 512 // in flight, without those that were never opened
	hubRest  = 10 * time.Second
)

// A hub is what a session has open on this node. The lock of its shard guards it.
type hub struct {
	session   string // id of the record
	client    string // the id that the client knows
	ttl       time.Duration
	revision  uint64                  // of a guest, as its home has told last
	calls     map[record.ID]*Call     // in flight
	kept      map[record.ID]*stream   // of answered calls, for resumption
	ringBytes atomic.Int64            // of the streams of calls and kept, together
	takeovers map[record.ID]*takeover // by the stream of the lost node; nil while there was none
	listeners []*Listener             // GET streams, oldest first
	listened  bool                    // there was a GET stream before
	remote    map[string]standing     // GET streams on other nodes; nil without one here
	settled   bool                    // all other nodes know of the GET streams here, and we of theirs
	questions asks                    // requests to the client that belong to no call
	asking    record.ID               // stands for the stream of these in their ids; zero while there was none

	used time.Time
}

// hubOf is the hub of a session, made if there is none. The shard is locked.
func (sh *sessionShard) hubOf(session string) *hub {
	h := sh.hubs[session]
	if h == nil {
		h = &hub{session: session, calls: make(map[record.ID]*Call), kept: make(map[record.ID]*stream)}
		sh.hubs[session] = h
	}
	h.used = time.Now()
	return h
}

// hubFor is hubOf for a session that was found.
func (sh *sessionShard) hubFor(l *Live) *hub {
	h := sh.hubOf(l.Record.ID)
	h.client, h.ttl = l.ID, l.TTL()
	return h
}

// inUse reports whether the client holds something open, so that its session
// counts as used.
func (h *hub) inUse() bool { return h.ttl > 0 && (len(h.calls) > 0 || len(h.listeners) > 0) }

// sweep forgets what has served its time and reports whether nothing is left.
func (h *hub) sweep(now time.Time) (empty bool) {
	for id, st := range h.kept {
		if now.After(st.keepUntil) {
			h.drop(id)
		}
	}
	h.forgetTakeovers()
	return len(h.calls)+len(h.kept)+len(h.takeovers)+len(h.listeners)+h.questions.count() == 0 && now.Sub(h.used) > hubRest
}

// drop forgets the stream of an answered call.
func (h *hub) drop(id record.ID) {
	if st := h.kept[id]; st != nil {
		delete(h.kept, id)
		st.discard()
	}
}

// closeHub ends what is open of a session on this node: GET streams, and calls
// too if the session has ended.
func (s *Sessions) closeHub(session string, cause *fault.Error, calls bool) {
	sh := s.shard(session)
	sh.mu.Lock()
	defer sh.mu.Unlock()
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
	h.questions.close()
	for _, c := range h.calls {
		c.cancel(cause)
	}
	for id := range h.kept {
		h.drop(id)
	}
}
