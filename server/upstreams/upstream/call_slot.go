package upstream

import (
	"context"
	"sync"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A callSlot is the pool slot of a running call, and its Sink. The call gives up the slot while the
// upstream waits for the client, so that unanswered requests cannot block other calls. Its connection
// then counts against the node's limit instead. If the node has no room, the call retains the slot.
type callSlot struct {
	Sink
	up   *upstream
	slot *poolSlot

	streamsEvents bool // the request is events/stream

	mu      sync.Mutex // held while the slot is acquired again
	asks    int
	yielded bool
}

// newCallSlot takes over an acquired slot. The returned sink replaces sink, which can be nil.
func (up *upstream) newCallSlot(slot *poolSlot, sink Sink) (*callSlot, Sink) {
	s := &callSlot{Sink: sink, up: up, slot: slot}
	if sink == nil {
		return s, nil
	}
	return s, s
}

// Notification gives up the slot of an event stream permanently, because the stream can last for hours.
func (s *callSlot) Notification(m *mcp.Message) {
	if s.streamsEvents && m.Method() == mcp.EventsActive {
		s.yield()
	}
	s.Sink.Notification(m)
}

func (s *callSlot) yield() {
	g := s.up.limiter
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.asks++; !s.yielded && (g.extra == nil || g.extra.TryAcquire()) {
		s.yielded = true
		g.yielded.Add(1)
		s.slot.call.Release()
		s.slot.who.Separate = true // the reply must not wait behind new calls
	}
}

func (s *callSlot) Ask(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	g := s.up.limiter
	s.yield()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		// If the pool stays full, the call continues without a slot, because it has already started.
		if s.asks--; s.asks == 0 && s.yielded && ctx.Err() == nil && g.calls.Acquire(ctx, &s.slot.call, s.slot.who, 1) == nil {
			s.endYield()
		}
	}()
	return s.Sink.Ask(ctx, m)
}

func (s *callSlot) endYield() {
	g := s.up.limiter
	s.yielded = false
	if g.yielded.Add(-1); g.extra != nil {
		g.extra.Release()
	}
}

// release must be called once, after the call has ended.
func (s *callSlot) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.yielded {
		s.endYield()
	}
	s.slot.release()
}
