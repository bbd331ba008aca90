package cache

import (
	"runtime"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/defaults"
)

// benchCall is a call with a result of some size, as the dispatcher makes it.
func benchCall(b *testing.B, o Options, size int, rules ...record.CacheRule) (c *Cache, call func(Request)) {
	c = newCache(&node{handlers: make(map[uint16]peer.Handler)}, nil, func(string) (record.Upstream, error) { return record.Upstream{Revision: 1, Cache: rules}, nil }, Config{Options: o})
	fetched := mcp.Answer(mcp.NumberID(7), []byte(`{"text":"`+strings.Repeat("x", size-len(`{"text":""}`))+`"}`))
	return c, func(r Request) {
		if q := c.Consider(r).Question; q != nil {
			_, _ = q.Find(b.Context(), nil)
			q.Done(b.Context(), fetched)
		}
	}
}

func BenchmarkCall(b *testing.B) {
	requests := make([]Request, 4*defaults.CacheMaxSize)
	for i := range requests {
		requests[i] = search("alice", i)
	}
	for _, c := range []struct {
		name      string
		different int
		rules     []record.CacheRule
	}{{"no rule", 1, nil}, {"hit", 1, []record.CacheRule{searches}}, {"miss", len(requests), []record.CacheRule{searches}}} {
		b.Run(c.name, func(b *testing.B) {
			_, call := benchCall(b, inMemoryOnly, 100, c.rules...)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				call(requests[i%c.different])
			}
		})
	}
}

// BenchmarkHeap is what 100,000 results of 1 KiB take, without the room that the collector leaves for garbage.
func BenchmarkHeap(b *testing.B) {
	live := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc) / (1 << 20)
	}
	for b.Loop() {
		before := live()
		c, call := benchCall(b, Options{Memory: 256 << 20}, 1024, searches)
		for i := range defaults.CacheMaxSize {
			call(search("alice", i))
		}
		b.ReportMetric(live()-before, "MiB")
		b.ReportMetric(float64(c.status().Uses[0].Entries), "results")
	}
}
