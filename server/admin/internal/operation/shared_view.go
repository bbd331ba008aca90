package operation

import (
	"context"
	"sync"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/raftnode"
)

// A sharedView is the replica of one attempt at a write. It retains the view of the first
// linearizable read and returns it for later reads, so that the guard and all checks of the handler
// see the same state, and only one of them waits for the leader. After the first proposal it reads
// the replica again, so that the handler sees its own write.
type sharedView struct {
	replica raftnode.Replica

	mu       sync.Mutex
	view     *fsm.View // nil before the first linearizable read, and after release
	info     raftnode.ReadInfo
	released bool
}

// Read implements raftnode.Replica.
func (s *sharedView) Read(ctx context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error) {
	if view, info := s.retained(o); view != nil {
		return view, info, nil
	}
	view, info, err := s.replica.Read(ctx, o)
	if err != nil {
		return nil, info, err
	}
	if o.Mode == raftnode.Linearizable {
		s.retain(view, info)
	}
	return view, info, nil
}

// Propose implements raftnode.Replica.
func (s *sharedView) Propose(ctx context.Context, r raftnode.Request) (raftnode.Receipt, error) {
	s.release()
	return s.replica.Propose(ctx, r)
}

// retained returns a copy of the retained view, or nil if no such view satisfies o.
func (s *sharedView) retained(o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.view == nil || o.MinIndex > s.info.Index {
		return nil, raftnode.ReadInfo{}
	}
	return s.view.Clone(), s.info
}

// retain stores a copy of view, if it is the first.
func (s *sharedView) retain(view *fsm.View, info raftnode.ReadInfo) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.view == nil && !s.released {
		s.view = view.Clone()
		s.info = info
	}
}

// release closes the retained view, and makes all later reads use the replica.
func (s *sharedView) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.view != nil {
		s.view.Close()
	}
	s.view = nil
	s.released = true
}

// ReleaseView makes the later reads of a write see the latest state instead of the view that its guard
// saw. A handler calls it when it needs a change that it did not propose through the call.
func (s *State) ReleaseView() {
	if shared, ok := s.Replica.(*sharedView); ok {
		shared.release()
	}
}
