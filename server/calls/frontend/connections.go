package frontend

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
)

// errShutDown ends connections without a final message when the node shuts down.
var errShutDown = errors.New("the node is shut down")

// connections is the set of open connections.
type connections struct {
	mu     sync.Mutex
	open   map[*connection]struct{}
	closed bool          // new connections are rejected
	empty  chan struct{} // closed once closed is set and all connections have ended
}

func newConnections() *connections {
	return &connections{open: make(map[*connection]struct{}), empty: make(chan struct{})}
}

func (s *connections) add(c *connection) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return errStopping()
	}
	s.open[c] = struct{}{}
	return nil
}

func (s *connections) remove(c *connection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.open, c); s.closed && len(s.open) == 0 {
		close(s.empty)
	}
}

func (s *connections) list() []*connection {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.open))
}

// close stops accepting connections and returns the open ones.
func (s *connections) close() []*connection {
	s.mu.Lock()
	if !s.closed && len(s.open) == 0 {
		close(s.empty)
	}
	s.closed = true
	s.mu.Unlock()
	return s.list()
}

// AwaitConnections waits until all TCP, WebSocket and HTTP+SSE connections and their sessions have
// ended, or until ctx is done. Call it after LetGo.
func (f *Frontend) AwaitConnections(ctx context.Context) {
	select {
	case <-f.connections.empty:
	case <-ctx.Done():
	}
}

// CutConnections immediately ends all TCP, WebSocket and HTTP+SSE connections and waits for their
// goroutines.
func (f *Frontend) CutConnections() {
	for _, c := range f.connections.close() {
		c.end(errShutDown)
	}
	<-f.connections.empty
}
