package front

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// streams counts long-lived streams, in total and per principal, and tracks all open event streams.
type streams struct {
	limit, each int

	mu     sync.Mutex
	total  int
	by     map[record.Principal]int
	open   map[*requestState]struct{}
	ending error // why long-lived streams must end; nil until shutdown
}

func newStreams(limit, each int) *streams {
	return &streams{limit: limit, each: each, by: make(map[record.Principal]int), open: make(map[*requestState]struct{})}
}

// enter takes a slot for a GET stream, a subscription or a connection.
func (s *streams) enter(t *ticket) error {
	p := t.principal
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.by[p] >= s.each:
		return fault.New(fault.Quota, "you already have the maximum of %d open streams on this node", s.each).
			WithHint("close the streams that you no longer read").After(5 * time.Second)
	case s.total >= s.limit:
		return fault.New(fault.Quota, "this node already has the maximum of %d open streams", s.limit).
			WithHint("try another node").After(5 * time.Second)
	}
	s.total++
	s.by[p]++
	t.longLived, t.streaming = true, true
	return nil
}

// releaseSlot releases the slot of t, if it has one.
func (s *streams) releaseSlot(t *ticket) {
	if !t.streaming {
		return
	}
	t.streaming = false
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total--
	if s.by[t.principal]--; s.by[t.principal] == 0 {
		delete(s.by, t.principal)
	}
}

// opened registers a request whose response has become a stream.
func (s *streams) opened(v *requestState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[v] = struct{}{}
	if s.ending != nil && v.longLived {
		v.cancel(s.ending)
	}
}

func (s *streams) closed(v *requestState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, v)
}

// end cancels all open long-lived streams. Streams of ordinary requests continue.
func (s *streams) end(cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ending = cause
	for v := range s.open {
		if v.longLived {
			v.cancel(cause)
		}
	}
}

// list returns all open streams.
func (s *streams) list() []*requestState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.open))
}

func (s *streams) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.open)
}
