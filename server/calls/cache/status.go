package cache

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// counts holds the statistics of one upstream at one level since the process started.
type counts struct {
	hits, misses, served, invalidated, dropped atomic.Uint64
	saved                                      atomic.Int64 // ns
	entries, bytes                             atomic.Int64 // as of the last sweep
}

func (n *counts) hit(e *entry) {
	n.hits.Add(1)
	n.served.Add(uint64(len(e.result)))
	n.saved.Add(int64(e.latency))
}

// Status returns the cache status of the named node.
func (c *Cache) Status(ctx context.Context, node string) (adminapi.NodeCache, error) {
	if node == c.self {
		return c.status(), nil
	}
	return opStatus.Call(ctx, c.node, node, struct{}{})
}

func (c *Cache) status() adminapi.NodeCache {
	c.sweep()
	n := adminapi.NodeCache{Node: c.self, Uses: c.uses()}
	if !c.connected() {
		n.Problem = "this node serves no cached results until it has contact with a leader"
	}
	if c.memory != nil {
		n.Levels = append(n.Levels, adminapi.CacheLevel{Level: inMemory.String(), Room: c.c.Memory})
	}
	for _, l := range c.outer {
		shown := adminapi.CacheLevel{Level: l.id.String(), Errors: l.errors.Load(), Damaged: l.damaged.Load(), Problem: l.problem()}
		if l.id == onDisk {
			shown.Room = c.c.Disk
		}
		n.Levels = append(n.Levels, shown)
	}
	return n
}

// uses returns the statistics of each upstream that this node caches, for each level.
func (c *Cache) uses() (list []adminapi.CacheUse) {
	for s := range c.all {
		if s.cachedRevision.Load() == 0 {
			continue
		}
		for at := range levels {
			n := &s.counts[at]
			on := at == inMemory && c.memory != nil || slices.ContainsFunc(c.outer, func(l *level) bool { return l.id == at })
			if !on && n.hits.Load() == 0 { // coalesced requests count as memory hits
				continue
			}
			list = append(list, adminapi.CacheUse{
				Upstream: s.alias, Level: at.String(), Hits: n.hits.Load(), Misses: n.misses.Load(), Served: n.served.Load(),
				Saved: adminapi.DurationOf(time.Duration(n.saved.Load())), Entries: n.entries.Load(), Bytes: n.bytes.Load(),
				Voided: n.invalidated.Load(), Dropped: n.dropped.Load(),
			})
		}
	}
	slices.SortStableFunc(list, func(x, y adminapi.CacheUse) int { return strings.Compare(x.Upstream, y.Upstream) })
	return list
}
