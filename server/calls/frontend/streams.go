package frontend

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/capacity"
)

// streams counts long-lived streams, in total and per principal, and tracks all open event streams.
type streams struct {
	limit   int
	limiter *capacity.StreamLimiter

	mu     sync.Mutex
	open   map[*requestState]struct{}
	ending error // why long-lived streams must end; nil until shutdown
}

func newStreams(limits *capacity.Node, c *Config) *streams {
	limiter := limits.NewStreamLimiter(int64(c.Streams), int64(c.StreamsPerPrincipal))
	return &streams{limit: c.Streams, limiter: limiter, open: make(map[*requestState]struct{})}
}

// enter takes a slot for a GET stream, a subscription or a connection.
func (s *streams) enter(t *ticket) error {
	if err := t.conn.Assign(t.holder()); err != nil {
		return err
	}
	slot := new(capacity.Hold)
	switch err := s.limiter.Admit(slot, t.holder()); {
	case errors.Is(err, capacity.ErrNearMemoryLimit):
		return err
	case fault.Of(err) == fault.Quota:
		return fault.As(err).WithHint("the stream was not opened; try again after you close the streams that you no longer read").After(5 * time.Second)
	case err != nil:
		return fault.New(fault.Quota, "this node has reached its limit of %d open streams", s.limit).
			WithHint("the stream was not opened; try again in 5 s, or try another node").After(5 * time.Second)
	}
	t.longLived, t.stream = true, slot
	return nil
}

// releaseSlot releases the slot of t, if it has one.
func (s *streams) releaseSlot(t *ticket) {
	if t.stream != nil {
		t.stream.Release()
		t.stream = nil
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
