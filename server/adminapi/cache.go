package adminapi

import (
	"context"
	"net/url"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A CacheRule lets results of an upstream be given again.
type CacheRule struct {
	What    string   `cbor:"1,keyasint" json:"what"`                         // tool, resource, lists
	Name    string   `cbor:"2,keyasint,omitempty" json:"name,omitempty"`     // the upstream's own name or URI; a star at its end stands for any rest
	TTL     Duration `cbor:"3,keyasint" json:"ttl"`                          // at most 24h
	MaxSize uint32   `cbor:"4,keyasint,omitempty" json:"max_size,omitempty"` // results on one node; 0: as many as there is room for

	Public         bool `cbor:"5,keyasint,omitempty" json:"public,omitempty"`
	IgnoreEvents   bool `cbor:"6,keyasint,omitempty" json:"ignore_events,omitempty"`
	IgnoreWrites   bool `cbor:"7,keyasint,omitempty" json:"ignore_writes,omitempty"`
	WriteThrough   bool `cbor:"8,keyasint,omitempty" json:"write_through,omitempty"`
	EvenIfItWrites bool `cbor:"9,keyasint,omitempty" json:"even_if_it_writes,omitempty"`
}

// Record is r as the cluster keeps it. A negative TTL becomes 0, which is not valid either.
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

// CacheStatus is how the caches of all nodes are.
type CacheStatus struct {
	Uses  []CacheUse  `cbor:"10,keyasint,omitempty" json:"uses"` // of all nodes that answered, added up
	Nodes []NodeCache `cbor:"11,keyasint,omitempty" json:"nodes"`
}

// A NodeCache is the cache of one node.
type NodeCache struct {
	Node    string       `cbor:"10,keyasint" json:"node"`
	Problem string       `cbor:"11,keyasint,omitempty" json:"problem,omitempty"` // why it has not answered, or gives nothing
	Levels  []CacheLevel `cbor:"12,keyasint,omitempty" json:"levels,omitempty"`  // in the order in which they are asked
	Uses    []CacheUse   `cbor:"13,keyasint,omitempty" json:"uses,omitempty"`
}

// A CacheLevel is one place where a node keeps results.
type CacheLevel struct {
	Level   string `cbor:"10,keyasint" json:"level"`                       // memory, disk, redis
	Room    int64  `cbor:"11,keyasint,omitempty" json:"room,omitempty"`    // bytes; Redis has a limit of its own
	Errors  uint64 `cbor:"12,keyasint,omitempty" json:"errors,omitempty"`  // operations that failed
	Damaged uint64 `cbor:"13,keyasint,omitempty" json:"damaged,omitempty"` // values that did not open
	Problem string `cbor:"14,keyasint,omitempty" json:"problem,omitempty"` // as its alarm says
}

// A CacheUse is what a level has done for an upstream since the node started.
type CacheUse struct {
	Upstream string   `cbor:"10,keyasint" json:"upstream"`
	Level    string   `cbor:"11,keyasint" json:"level"`
	Hits     uint64   `cbor:"12,keyasint,omitempty" json:"hits"`
	Misses   uint64   `cbor:"13,keyasint,omitempty" json:"misses"`
	Served   uint64   `cbor:"14,keyasint,omitempty" json:"served_bytes"`
	Saved    Duration `cbor:"15,keyasint,omitempty" json:"saved"`   // what the upstream had taken for the hits
	Entries  int64    `cbor:"16,keyasint,omitempty" json:"entries"` // now; not known of Redis
	Bytes    int64    `cbor:"17,keyasint,omitempty" json:"bytes"`   // likewise
	Voided   uint64   `cbor:"18,keyasint,omitempty" json:"voided"`  // found to be older than a change
	Dropped  uint64   `cbor:"19,keyasint,omitempty" json:"dropped"` // not written: the queue was full, or the level failed
}

// CacheCleared is the answer to a clearing.
type CacheCleared struct {
	Unconfirmed []string `cbor:"10,keyasint,omitempty" json:"unconfirmed,omitempty"` // nodes that hear of it when they are back
}

// CacheStatusRequest asks all nodes.
type CacheStatusRequest struct {
	bare
	ReadOptions
}

// ClearCacheRequest voids results on all nodes and in all levels.
type ClearCacheRequest struct {
	WriteOptions
	Upstream string `cbor:"10,keyasint,omitempty"` // "": of all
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

func (*ClearCacheRequest) body() any                 { return nil }
func (r *ClearCacheRequest) parameters(q url.Values) { setIf(q, "upstream", r.Upstream) }

// CacheStatus reads how the caches of all nodes are.
func (c *Client) CacheStatus(ctx context.Context, r *CacheStatusRequest) (CacheStatus, Info, error) {
	return call[CacheStatus](ctx, c, r)
}

// ClearCache voids what is cached.
func (c *Client) ClearCache(ctx context.Context, r *ClearCacheRequest) (CacheCleared, Info, error) {
	return call[CacheCleared](ctx, c, r)
}
