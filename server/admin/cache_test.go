package admin

import (
	"context"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// caches are those of nodes that have all done the same, but for n3, which is away.
type caches struct{}

func (caches) Status(_ context.Context, node string) (adminapi.NodeCache, error) {
	if node == "n3" {
		return adminapi.NodeCache{}, fault.New(fault.Unreachable, "node %s cannot be reached", node)
	}
	return adminapi.NodeCache{
		Levels: []adminapi.CacheLevel{{Level: "memory", Room: 1 << 20}},
		Uses:   []adminapi.CacheUse{{Upstream: "crm", Level: "memory", Hits: 3, Misses: 1, Served: 300, Saved: 1500, Entries: 1, Bytes: 100}},
	}, nil
}

func (caches) Clear(context.Context, string) []string { return []string{"n3"} }
