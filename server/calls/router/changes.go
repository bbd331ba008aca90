package router

import (
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// changes tracks the changes to the catalog and the access rules for this node's streams.
type changes struct {
	wake chan struct{} // capacity 1; signals pending

	mu      sync.Mutex
	next    chan struct{} // closed on the next catalog change; nil if there are no waiters
	newest  stateSnapshot // its catalog is nil before the first change
	pending *changeBatch  // not announced yet; can be nil
	recent  []*changeBatch

	retained uint64 // the number of the newest batch in recent
}

const (
	// announceDelay is the minimum delay before a change is announced. A notified client requests the
	// list immediately, possibly from another node. In a healthy cluster, all nodes apply a change within
	// 20 ms of each other.
	announceDelay = 100 * time.Millisecond

	// maxRecent is the number of batches that are retained for sessions that have not opened their
	// stream yet. A session that is older than these is notified that all lists have changed.
	maxRecent = 8
)

// recordChange adds a change to the pending batch. It does not block.
func (r *Router) recordChange(add func(b *changeBatch)) {
	c := &r.changes
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending == nil {
		c.pending = newChangeBatch(c.newest)
	}
	add(c.pending)
	if c.newest.catalog != c.pending.now.catalog && c.next != nil {
		close(c.next)
		c.next = nil
	}
	c.newest, c.pending.at = c.pending.now, r.sessions.Now()
	wait.Wake(c.wake)
}

// SchemasChanged notifies clients that guardrails now relax other output schemas. A client that
// validates against the old schema would reject a redacted result.
func (r *Router) SchemasChanged() { r.recordChange(func(b *changeBatch) { b.schemas = true }) }

// announceChanges notifies subscriptions of list changes until ctx is done. The changes that arrive
// during one announcement form the next batch.
func (r *Router) announceChanges(ctx context.Context) {
	if r.catalog.Ready(ctx) != nil {
		return
	}
	c := &r.changes
	c.start(r.sessions.Now())
	for wait.For(ctx, c.wake) == nil {
		b := c.take(r.catalog.Now())
		if b == nil {
			continue
		}
		if wait.Sleep(ctx, announceDelay) != nil {
			return
		}
		c.retain(b) // first, so that a stream that opens now misses nothing
		r.table.announce(b)
		if b.before.catalog != b.now.catalog {
			r.views.Clear()
			r.lists.Clear()
			r.requestedPages.Clear()
			r.searches.Clear()
		}
	}
}

// start records that the changes until now are unknown.
func (c *changes) start(now session.Timestamp) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.retained++
	c.recent = []*changeBatch{{at: now, number: c.retained, unknown: true}}
}

// take returns the pending batch, or nil. current is the catalog of a batch that has none.
func (c *changes) take(current *catalog.Snapshot) *changeBatch {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := c.pending
	if c.pending = nil; b != nil && b.now.catalog == nil {
		b.before.catalog, b.now.catalog = current, current
	}
	return b
}

func (c *changes) retain(b *changeBatch) {
	if b.changesNoList() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.retained++
	b.number = c.retained
	if c.recent = append(c.recent, b); len(c.recent) > 1+maxRecent {
		c.recent = append([]*changeBatch{{at: c.recent[1].at, number: c.recent[1].number, unknown: true}}, c.recent[2:]...)
	}
}

// missed returns the list changes at e that a session has missed before its first stream.
func (c *changes) missed(e endpoint, l *session.Listener, now session.Timestamp) (lists filter) {
	c.mu.Lock()
	recent := c.recent
	c.mu.Unlock()
	if recent == nil { // announceChanges has not started
		recent = []*changeBatch{{at: now, unknown: true}}
	}
	for _, b := range recent {
		if l.Missed(b.at) {
			lists = lists.or(b.effectOn(e, nil).lists)
		}
	}
	return lists
}

// since returns the list changes at e that follow the start of l and the batch with the number known. It also
// returns the number of the newest batch.
func (c *changes) since(e endpoint, l *session.Live, known uint64) (lists filter, newest uint64) {
	c.mu.Lock()
	recent, newest := c.recent, c.retained
	c.mu.Unlock()
	for _, b := range recent {
		if b.number <= known || b.at.Before(l) {
			continue
		}
		if lists = lists.or(b.effectOn(e, nil).lists); !e.joined() && b.upstreams[e.name()] > 0 {
			lists = e.announced() // the upstream has reported its own changes to nobody
		}
	}
	return lists, newest
}

// awaited returns a channel that is closed on the next catalog change.
func (c *changes) awaited() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next == nil {
		c.next = make(chan struct{})
	}
	return c.next
}

func isListChange(method string) bool {
	switch method {
	case mcp.ToolsListChanged, mcp.PromptsListChanged, mcp.ResourcesListChanged:
		return true
	}
	return false
}
