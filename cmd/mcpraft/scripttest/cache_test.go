package scripttest

import (
	"net/http"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// fakeCache is that of a cluster whose Redis is away, as n3 is.
func (*fakeCluster) fakeCache(handle func(pattern string, write bool, h fakeHandler)) {
	handle("GET /v1/cache", false, func(*http.Request) (any, error) {
		return adminapi.CacheStatus{
			Uses: []adminapi.CacheUse{
				{Upstream: "crm", Level: "memory", Hits: 900, Misses: 100, Served: 900 << 10, Saved: 72_000, Entries: 60, Bytes: 60 << 10, Voided: 4},
				{Upstream: "crm", Level: "redis", Hits: 20, Misses: 80, Served: 20 << 10, Saved: 1600, Dropped: 7},
			},
			Nodes: []adminapi.NodeCache{
				{Node: "n1", Levels: []adminapi.CacheLevel{{Level: "memory", Room: 64 << 20}, {Level: "redis", Problem: "Redis at redis.example:6379 has not been usable"}}},
				{Node: "n2"},
				{Node: "n3", Problem: "node n3 cannot be reached"},
			},
		}, nil
	})
	handle("POST /v1/cache/clear", true, func(r *http.Request) (any, error) {
		if r.URL.Query().Has("upstream") {
			return adminapi.CacheCleared{}, nil
		}
		return adminapi.CacheCleared{Unconfirmed: []string{"n3"}}, nil
	})
}
