package cache

import (
	"context"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	writeWait = 20 * time.Millisecond // how long a tool's response waits for nodes to confirm its invalidation
	clearWait = 2 * time.Second       // how long Clear waits for confirmations

	maxAncestors = 32 // parent URIs invalidated for an updated resource
)

// Watches reports whether any node could have cached results of the upstream. If so, notifications
// that it sends during calls must be passed to Heard.
func (c *Cache) Watches(alias string) bool {
	p := c.planOf(alias)
	return p != nil && p.watched()
}

// Wrote must be called after a call that could have changed the upstream's data, before the
// response is sent. It invalidates that upstream's results for all callers, because one caller's
// write can affect the others.
func (c *Cache) Wrote(ctx context.Context, alias string) {
	if s := c.invalidationTarget(alias); s != nil {
		c.peers.await(ctx, c.invalidate(s.written), writeWait)
	}
}

// Heard must be called with every notification from an upstream, using the upstream's own names. It
// invalidates the affected results and does not block.
func (c *Cache) Heard(alias string, m *mcp.Message) {
	switch m.Method() {
	case mcp.ToolsListChanged, mcp.PromptsListChanged, mcp.ResourcesListChanged, mcp.ResourceUpdated:
	default:
		return
	}
	s := c.invalidationTarget(alias)
	switch {
	case s == nil:
	case m.Method() == mcp.ToolsListChanged:
		c.invalidate(s.tools)
	case m.Method() == mcp.PromptsListChanged:
		c.invalidate(s.prompts)
	case m.Method() == mcp.ResourcesListChanged:
		c.invalidate(s.resources)
	default:
		uri, _ := mcp.Text(mcp.Field(m.Params(), "uri"))
		c.invalidate(s.changedWith(uri)...)
	}
}

// Missed must be called when notifications from an upstream could have been lost.
func (c *Cache) Missed(alias string) {
	if s := c.invalidationTarget(alias); s != nil {
		c.invalidate(s.tools, s.prompts, s.resources)
	}
}

// Clear invalidates all results of an upstream on all nodes, or of all upstreams if alias is "". It
// returns the nodes that have not confirmed; they receive the invalidation when they reconnect.
func (c *Cache) Clear(ctx context.Context, alias string) (unconfirmed []string) {
	about := tagAll
	if alias != "" {
		about = tagOf(alias)
	}
	return c.peers.await(ctx, c.invalidate(about), clearWait)
}

// invalidationTarget returns the server to record an invalidation for, or nil if no node needs the
// invalidation yet.
func (c *Cache) invalidationTarget(alias string) *server {
	p := c.planOf(alias)
	if p == nil {
		return nil
	}
	if !p.watched() {
		if !p.server.skipped.Load() {
			p.server.skipped.Store(true)
		}
		if !p.watched() { // check again: want could have run before untold was set
			return nil
		}
	}
	return p.server
}

func (c *Cache) invalidate(about ...tag) uint64 {
	number := c.invalidations.invalidate(about...)
	c.peers.wakeLinks()
	return number
}

func (s *server) resource(uri string) tag {
	return tagOf(s.alias, "resource", strings.TrimRight(uri, "/"))
}

// changedWith returns the tags of a resource and its ancestors, because a server can report a
// changed file to a client that read its directory.
func (s *server) changedWith(uri string) (list []tag) {
	for range maxAncestors {
		list = append(list, s.resource(uri))
		end := strings.LastIndexByte(uri, '/')
		if end < 0 {
			return list
		}
		uri = uri[:end]
	}
	return append(list, s.resources)
}
