package adminapi

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A CacheRule enables caching for some results of an upstream.
type CacheRule struct {
	What    string   `cbor:"1,keyasint" json:"what"`                         // tool, resource or lists
	Name    string   `cbor:"2,keyasint,omitempty" json:"name,omitempty"`     // name or URI at the upstream; a trailing * matches any suffix
	TTL     Duration `cbor:"3,keyasint" json:"ttl"`                          // at most 24h
	MaxSize uint32   `cbor:"4,keyasint,omitempty" json:"max_size,omitempty"` // maximum number of results per node; 0 means as many as fit

	Public         bool `cbor:"5,keyasint,omitempty" json:"public,omitempty"`
	IgnoreEvents   bool `cbor:"6,keyasint,omitempty" json:"ignore_events,omitempty"`
	IgnoreWrites   bool `cbor:"7,keyasint,omitempty" json:"ignore_writes,omitempty"`
	WriteThrough   bool `cbor:"8,keyasint,omitempty" json:"write_through,omitempty"`
	EvenIfItWrites bool `cbor:"9,keyasint,omitempty" json:"even_if_it_writes,omitempty"`
}

// Record converts r to its stored form. A negative TTL becomes 0, which is also invalid.
func (r CacheRule) Record() record.CacheRule {
	return record.CacheRule{
		What: r.What, Name: r.Name, TTL: uint64(max(0, r.TTL)), MaxSize: r.MaxSize, Public: r.Public,
		IgnoreEvents: r.IgnoreEvents, IgnoreWrites: r.IgnoreWrites, WriteThrough: r.WriteThrough, EvenIfItWrites: r.EvenIfItWrites,
	}
}

func cacheRulesOf(rules []record.CacheRule) (list []CacheRule) {
	for _, r := range rules {
		list = append(list, CacheRule{
			What: r.What, Name: r.Name, TTL: Duration(r.TTL), MaxSize: r.MaxSize, Public: r.Public,
			IgnoreEvents: r.IgnoreEvents, IgnoreWrites: r.IgnoreWrites, WriteThrough: r.WriteThrough, EvenIfItWrites: r.EvenIfItWrites,
		})
	}
	return list
}

// CacheStatus is the state of the response cache on all nodes.
type CacheStatus struct {
	Uses  []CacheUse  `cbor:"10,keyasint,omitempty" json:"uses"` // totals over the nodes that responded
	Nodes []NodeCache `cbor:"11,keyasint,omitempty" json:"nodes"`
}

// A NodeCache is the state of one node's cache.
type NodeCache struct {
	Node    string       `cbor:"10,keyasint" json:"node"`
	Problem string       `cbor:"11,keyasint,omitempty" json:"problem,omitempty"` // why the node did not respond, or serves no cached results
	Levels  []CacheLevel `cbor:"12,keyasint,omitempty" json:"levels,omitempty"`  // in lookup order
	Uses    []CacheUse   `cbor:"13,keyasint,omitempty" json:"uses,omitempty"`
}

// A CacheLevel is one storage tier of a node's cache.
type CacheLevel struct {
	Level   string `cbor:"10,keyasint" json:"level"`                       // memory, disk or redis
	Room    int64  `cbor:"11,keyasint,omitempty" json:"room,omitempty"`    // capacity in bytes; Redis enforces its own limit
	Errors  uint64 `cbor:"12,keyasint,omitempty" json:"errors,omitempty"`  // number of failed operations
	Damaged uint64 `cbor:"13,keyasint,omitempty" json:"damaged,omitempty"` // number of values that were corrupt or could not be decrypted
	Problem string `cbor:"14,keyasint,omitempty" json:"problem,omitempty"` // message of the level's alarm
}

// A CacheUse holds the statistics of one cache level for one upstream since the node started.
type CacheUse struct {
	Upstream string   `cbor:"10,keyasint" json:"upstream"`
	Level    string   `cbor:"11,keyasint" json:"level"`
	Hits     uint64   `cbor:"12,keyasint,omitempty" json:"hits"`
	Misses   uint64   `cbor:"13,keyasint,omitempty" json:"misses"`
	Served   uint64   `cbor:"14,keyasint,omitempty" json:"served_bytes"`
	Saved    Duration `cbor:"15,keyasint,omitempty" json:"saved"`   // upstream time saved by the hits
	Entries  int64    `cbor:"16,keyasint,omitempty" json:"entries"` // current count; unknown for Redis
	Bytes    int64    `cbor:"17,keyasint,omitempty" json:"bytes"`   // current size; unknown for Redis
	Voided   uint64   `cbor:"18,keyasint,omitempty" json:"voided"`  // entries found to be invalidated by a later change
	Dropped  uint64   `cbor:"19,keyasint,omitempty" json:"dropped"` // writes dropped because the queue was full or the level failed
}

// CacheCleared is the response to [ClearCacheRequest].
type CacheCleared struct {
	Unconfirmed []string `cbor:"10,keyasint,omitempty" json:"unconfirmed,omitempty"` // nodes that will clear their caches when they return
}

// CacheStatusRequest reads the cache status of all nodes.
type CacheStatusRequest struct{ ReadOptions }

// ClearCacheRequest invalidates cached results on all nodes and in all levels.
type ClearCacheRequest struct {
	WriteOptions
	Upstream string `cbor:"10,keyasint,omitempty" query:"upstream"` // empty means all upstreams
}

func (*CacheStatusRequest) op() Op { return OpCacheStatus }
func (*ClearCacheRequest) op() Op  { return OpClearCache }

func (*CacheStatusRequest) About() Resource { return some(record.PatternUpstream) }

func (r *ClearCacheRequest) About() Resource {
	if r.Upstream == "" {
		return cluster
	}
	return one(record.PatternUpstream, r.Upstream)
}

// CacheStatus returns the cache status of all nodes.
func (c *Client) CacheStatus(ctx context.Context, r *CacheStatusRequest) (CacheStatus, Info, error) {
	return call[CacheStatus](ctx, c, r)
}

// ClearCache invalidates cached results.
func (c *Client) ClearCache(ctx context.Context, r *ClearCacheRequest) (CacheCleared, Info, error) {
	return call[CacheCleared](ctx, c, r)
}
