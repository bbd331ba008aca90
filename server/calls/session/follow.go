package session

import "github.com/mcpraft/mcpraft/internal/wait"

// Follow watches a session record for changes made on any node. changed receives a value
// immediately, and again whenever the local replica applies a change. Changes are coalesced until
// the value is received. The caller must call stop when done.
func (s *Sessions) Follow(recordID string) (changed <-chan struct{}, stop func()) {
	sh := s.shard(recordID)
	c := make(chan struct{}, 1)
	c <- struct{}{} // covers changes since the caller read the record
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.followers[recordID] == nil {
		sh.followers[recordID] = make(map[chan struct{}]struct{})
	}
	sh.followers[recordID][c] = struct{}{}
	return c, func() {
		sh.mu.Lock()
		defer sh.mu.Unlock()
		delete(sh.followers[recordID], c)
		if len(sh.followers[recordID]) == 0 {
			delete(sh.followers, recordID)
		}
	}
}

// notifyFollowers notifies the followers of a session. sh.mu must be held.
func (sh *sessionShard) notifyFollowers(recordID string) {
	for c := range sh.followers[recordID] {
		wait.Wake(c) // a notification is already pending
	}
}
