package raftnode

import (
	"strconv"
	"sync"
)

// signal broadcasts a change to all waiting goroutines.
type signal struct {
	mu sync.Mutex
	c  chan struct{}
}

// wait returns a channel that the next fire closes. Call it before checking the condition.
func (s *signal) wait() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.c == nil {
		s.c = make(chan struct{})
	}
	return s.c
}

func (s *signal) fire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.c != nil {
		close(s.c)
		s.c = nil
	}
}

func itoa(n int64) string { return strconv.FormatInt(n, 10) }
