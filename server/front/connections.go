package front

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
)

// errShutDown ends the connections of a node that has no time to say goodbye.
var errShutDown = errors.New("the node is shut down")

// connections are those that are open.
type connections struct {
	mu     sync.Mutex
	open   map[*connection]struct{}
	closed bool          // no more are taken
	empty  chan struct{} // closed when that is so, and all have ended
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

// close takes no more connections, and gives those that are open.
func (s *connections) close() []*connection {
	s.mu.Lock()
	if !s.closed && len(s.open) == 0 {
		close(s.empty)
	}
	s.closed = true
	s.mu.Unlock()
	return s.list()
}

// AwaitConnections waits, after LetGo, until the connections of TCP, WebSocket and HTTP+SSE have ended with their
// sessions, or ctx has.
func (f *Front) AwaitConnections(ctx context.Context) {
	select {
	case <-f.connections.empty:
	case <-ctx.Done():
	}
}

// CutConnections ends those connections at once, and waits for what they have begun.
func (f *Front) CutConnections() {
	for _, c := range f.connections.close() {
		c.end(errShutDown)
	}
	<-f.connections.empty
}
