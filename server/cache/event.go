package cache

import (
	"context"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/server/mcp"
)

const (
	writeWait = 20 * time.Millisecond // for other nodes, before the answer of a tool that wrote leaves
	clearWait = 2 * time.Second       // for them, by who clears

	maxAncestors = 32 // of a resource that has changed
)

// Watches reports whether any node may have results of an upstream: then what it says in the
// course of calls is for Heard.
func (c *Cache) Watches(alias string) bool {
	p := c.planOf(alias)
	return p != nil && p.watched()
}

// Wrote is told when a call that may have changed something has ended, before its answer leaves.
// What any caller has of that upstream is void: one's change is another's, too.
func (c *Cache) Wrote(ctx context.Context, alias string) {
	if s := c.telling(alias); s != nil {
		c.peers.await(ctx, c.void(s.written), writeWait)
	}
}

// Heard is told of every notification of an upstream, in the upstream's own names. It does not block.
func (c *Cache) Heard(alias string, m *mcp.Message) {
	switch m.Method() {
	case mcp.ToolsListChanged, mcp.PromptsListChanged, mcp.ResourcesListChanged, mcp.ResourceUpdated:
	default:
		return
	}
	s := c.telling(alias)
	switch {
	case s == nil:
	case m.Method() == mcp.ToolsListChanged:
		c.void(s.tools)
	case m.Method() == mcp.PromptsListChanged:
		c.void(s.prompts)
	case m.Method() == mcp.ResourcesListChanged:
		c.void(s.resources)
	default:
		uri, _ := mcp.Text(mcp.Field(m.Params(), "uri"))
		c.void(s.changedWith(uri)...)
	}
}

// Missed is told when an upstream may have said something that nobody has heard.
func (c *Cache) Missed(alias string) {
	if s := c.telling(alias); s != nil {
		c.void(s.tools, s.prompts, s.resources)
	}
}

// Clear voids all results of an upstream on all nodes; with "" those of all upstreams. It names
// the nodes that have not confirmed it: they hear of it when they are back.
func (c *Cache) Clear(ctx context.Context, alias string) (unconfirmed []string) {
	about := everything
	if alias != "" {
		about = tagOf(alias)
	}
	return c.peers.await(ctx, c.void(about), clearWait)
}

// telling is the server of an event; nil if no node needs to know of it yet.
func (c *Cache) telling(alias string) *server {
	p := c.planOf(alias)
	if p == nil {
		return nil
	}
	if !p.watched() {
		if !p.server.untold.Load() {
			p.server.untold.Store(true)
		}
		if !p.watched() { // else want may have come before the note
			return nil
		}
	}
	return p.server
}

func (c *Cache) void(about ...tag) uint64 {
	number := c.voids.void(about...)
	c.peers.tell()
	return number
}

func (s *server) resource(uri string) tag {
	return tagOf(s.alias, "resource", strings.TrimRight(uri, "/"))
}

// changedWith are the tags of a resource and of those that it is a part of: a server may name a file
// to who has read its folder.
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
