package session

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A takeover is this node's attempt to continue a call whose node is gone. It ensures that only one
// resumption claims the call. If the client reconnects again in the meantime, through any node,
// that request waits for the outcome and then reads the replacement stream. There is at most one
// takeover per call in flight or retained here, and one per GET that is waiting for a leader.
type takeover struct {
	done      chan struct{} // closed when the outcome is known
	successor record.ID     // the replacement stream; guarded by the shard lock
}

func (t *takeover) settled() bool {
	select {
	case <-t.done:
		return true
	default:
		return false
	}
}

// beginTakeover starts a takeover of stream id. If one already exists, it is returned and first is
// false.
func (s *Sessions) beginTakeover(session string, id record.ID) (t *takeover, first bool) {
	sh := s.shard(session)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	h := sh.hubOf(session)
	if t = h.takeovers[id]; t != nil {
		return t, false
	}
	if h.takeovers == nil {
		h.takeovers = make(map[record.ID]*takeover)
	}
	t = &takeover{done: make(chan struct{})}
	h.takeovers[id] = t
	return t, true
}

// endTakeover wakes the waiters with heir as the replacement stream. A zero heir means that the
// call was not taken over here and another attempt may start. Only the first call for t has an
// effect.
func (s *Sessions) endTakeover(session string, id record.ID, t *takeover, heir record.ID) {
	sh := s.shard(session)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if t.settled() {
		return
	}
	t.successor = heir
	close(t.done)
	if heir.IsZero() {
		delete(sh.hubOf(session).takeovers, id)
	}
}

// awaitTakeover waits until a local takeover of stream id, if any, has an outcome or ctx is done.
// The takeover's wait for a leader bounds the delay.
func (s *Sessions) awaitTakeover(ctx context.Context, session string, id record.ID) {
	sh := s.shard(session)
	sh.mu.Lock()
	var t *takeover
	if h := sh.hubs[session]; h != nil {
		t = h.takeovers[id]
	}
	sh.mu.Unlock()
	if t == nil {
		return
	}
	select {
	case <-t.done:
	case <-ctx.Done():
	}
}

// pruneTakeovers removes the takeovers whose replacement stream is gone. The shard lock must be
// held.
func (h *hub) pruneTakeovers() {
	for id, t := range h.takeovers {
		if t.settled() && h.calls[t.successor] == nil && h.retained[t.successor] == nil {
			delete(h.takeovers, id)
		}
	}
}
