package router

import (
	"log/slog"
	"sync"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A table holds all subscriptions of this node, indexed by topic (source.go) and by client
// connection (feed.go). Notifications flow from left to right:
//
//	upstream ─ listener ─ lane ─ topic ─ subscription ─ outbox ─ feed ─ client
//	           └──────── source ──────┘
//
// One lock guards the whole structure. It is never held while waiting for an upstream or a client.
type table struct {
	dispatcher *dispatch.Dispatcher
	now        func() stateSnapshot
	view       func(*catalog.View, dispatch.Visibility) *catalog.View
	log        *slog.Logger

	mu          sync.Mutex
	sources     map[sourceKey]*source
	feeds       map[*feed]struct{}
	connections map[exchange.Connection]*feed
	draining    bool
}

// A sourceKey determines which subscriptions share a source.
type sourceKey struct {
	alias    string
	audience upstream.Audience
	modern   bool
	only     *sessionClient // nil unless the upstream session is exclusive to this client
}

func newTable(d *dispatch.Dispatcher, now func() stateSnapshot, view func(*catalog.View, dispatch.Visibility) *catalog.View, log *slog.Logger) *table {
	return &table{
		dispatcher: d, now: now, view: view, log: log,
		sources: make(map[sourceKey]*source), feeds: make(map[*feed]struct{}), connections: make(map[exchange.Connection]*feed),
	}
}

// enter adds s to the feed of connection c. If c is nil or has no feed, enter creates a feed that
// uses send and returns it for the caller to run.
func (t *table) enter(s *subscription, c exchange.Connection, send func([]delivery)) (made *feed) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s.feed = t.connections[c]; s.feed == nil {
		made = t.newFeed(s.e, send)
		s.feed, t.feeds[made] = made, struct{}{}
		if made.connection = c; c != nil {
			t.connections[c] = made
		}
	}
	s.feed.subscriptions[s] = struct{}{}
	if t.draining && s.id != "" {
		s.stop(nil)
	}
	return made
}

// retire removes f from the table if it has no subscriptions, and reports whether it did.
func (t *table) retire(f *feed) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(f.subscriptions) > 0 {
		return false
	}
	t.removeFeed(f)
	return true
}

// removeFeed removes f from the table. The table must be locked.
func (t *table) removeFeed(f *feed) {
	delete(t.feeds, f)
	if t.connections[f.connection] == f {
		delete(t.connections, f.connection)
	}
}

// drain gracefully ends all current and future subscriptions/listen requests.
func (t *table) drain() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.draining = true
	for f := range t.feeds {
		for s := range f.subscriptions {
			if s.id != "" {
				s.stop(nil)
			}
		}
	}
}

// all returns the current subscriptions.
func (t *table) all() []*subscription {
	t.mu.Lock()
	defer t.mu.Unlock()
	var list []*subscription
	for f := range t.feeds {
		for s := range f.subscriptions {
			list = append(list, s)
		}
	}
	return list
}

// sourceFor returns the source key of s at an upstream and the identity with which that source
// listens. After an error, the key names a placeholder source, which detects when the upstream
// recovers and then becomes outdated.
func (t *table) sourceFor(s *subscription, to target) (sourceKey, upstream.Caller, error) {
	key := sourceKey{alias: to.alias, modern: to.modern}
	caller, err := s.client.caller(to.alias)
	if err == nil {
		key.audience, caller, err = t.dispatcher.Audience(to.alias, caller)
	}
	if session, ok := s.client.(*sessionClient); ok && (key.audience.Alone() || err != nil) {
		key.only = session
	}
	return key, caller, err
}

// source returns the source for key, creating it if necessary. The table must be locked.
func (t *table) source(key sourceKey, as upstream.Caller) *source {
	before := t.sources[key]
	if before != nil && before.members > 0 && !before.outdated {
		return before
	}
	src := newSource(t, key, as)
	if before != nil {
		src.after = before.ended
	}
	t.sources[key] = src
	return src
}
