// Package keyed reports changes by key, so that the cost of one change does not grow with the number of keys.
//
// [Pending] collects keys for one worker. [Signals] wakes the goroutines that wait for a key.
package keyed

import (
	"maps"
	"slices"
	"sync"

	"github.com/mcpraft/mcpraft/internal/wait"
)

// maxPending is the number of keys beyond which a Pending reports that all keys have changed.
const maxPending = 1 << 16

// A Pending collects the keys that have changed. The zero value is empty. It is safe for concurrent use.
type Pending struct {
	mu   sync.Mutex
	keys map[string]bool
	all  bool
}

// Add records a change of key.
func (p *Pending) Add(key string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.all:
	case len(p.keys) >= maxPending:
		p.keys = nil
		p.all = true
	case p.keys == nil:
		p.keys = map[string]bool{key: true}
	default:
		p.keys[key] = true
	}
}

// AddAll records that any key may have changed.
func (p *Pending) AddAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keys = nil
	p.all = true
}

// Take returns the changes since its last call. If all is set, keys is empty.
func (p *Pending) Take() (keys []string, all bool) {
	p.mu.Lock()
	taken, all := p.keys, p.all
	p.keys = nil
	p.all = false
	p.mu.Unlock()
	return slices.Collect(maps.Keys(taken)), all
}

// Signals wakes subscribers by key. The zero value has no subscribers. It is safe for concurrent use.
type Signals struct {
	mu          sync.Mutex
	subscribers map[string]map[chan struct{}]bool
}

// Subscribe returns a channel that receives a value after key is notified. The channel retains one notification,
// so a caller that subscribes before it tests its condition misses no change. The caller must call cancel.
func (s *Signals) Subscribe(key string) (changed <-chan struct{}, cancel func()) {
	c := make(chan struct{}, 1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.subscribers == nil {
		s.subscribers = make(map[string]map[chan struct{}]bool)
	}
	if s.subscribers[key] == nil {
		s.subscribers[key] = make(map[chan struct{}]bool)
	}
	s.subscribers[key][c] = true
	return c, func() { s.unsubscribe(key, c) }
}

func (s *Signals) unsubscribe(key string, c chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.subscribers[key], c)
	if len(s.subscribers[key]) == 0 {
		delete(s.subscribers, key)
	}
}

// Notify wakes the subscribers of key. It does not block.
func (s *Signals) Notify(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.subscribers[key] {
		wait.Wake(c)
	}
}

// NotifyAll wakes all subscribers. It does not block.
func (s *Signals) NotifyAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, channels := range s.subscribers {
		for c := range channels {
			wait.Wake(c)
		}
	}
}
