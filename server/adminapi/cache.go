package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// A CacheRule enables caching for some results of an upstream.
type CacheRule struct {
	What string `cbor:"1,keyasint" json:"what" title:"Result type" enum:"tool,resource,lists"`

	// The tool name or resource URI at the server, which can contain the wildcard *.
	//
	// A wildcard can end a URI or be anywhere in a tool name, and a name that starts with *__ also matches listed
	// names. If several rules match, the most specific rule applies.
	Name string `cbor:"2,keyasint,omitempty" json:"name,omitempty" title:"Name"`

	// At most 24h.
	TTL Duration `cbor:"3,keyasint" json:"ttl" title:"Time to live"`

	// The number of results that each node caches; empty means as many as fit.
	MaxSize uint32 `cbor:"4,keyasint,omitempty" json:"max_size,omitempty" title:"Maximum results"`

	// Return a cached result to users other than the original caller.
	//
	// Cannot be used with the `session_mode` `per_principal` or `per_session`.
	Public bool `cbor:"5,keyasint,omitempty" json:"public,omitempty" title:"Share between users"`

	// Do not invalidate results when the server reports a change.
	IgnoreEvents bool `cbor:"6,keyasint,omitempty" json:"ignore_events,omitempty" title:"Ignore change notifications"`

	// Do not invalidate results when a tool that writes is called.
	IgnoreWrites bool `cbor:"7,keyasint,omitempty" json:"ignore_writes,omitempty" title:"Ignore writes"`

	// Write a result to disk and Redis before sending the response.
	WriteThrough bool `cbor:"8,keyasint,omitempty" json:"write_through,omitempty" title:"Write through"`

	// Cache a tool even if the server does not mark it as read-only.
	EvenIfItWrites bool `cbor:"9,keyasint,omitempty" json:"even_if_it_writes,omitempty" title:"Treat as read-only"`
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
	Uses  []CacheUse  `cbor:"10,keyasint,omitempty" json:"uses"` // totals across all nodes that responded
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
	Level  string `cbor:"10,keyasint" json:"level" enum:"memory,disk,redis"` // memory, disk or redis
	Room   int64  `cbor:"11,keyasint,omitempty" json:"room,omitempty"`       // capacity in bytes; Redis enforces its own limit
	Errors uint64 `cbor:"12,keyasint,omitempty" json:"errors,omitempty"`     // number of failed operations

	// The number of values that were corrupt or could not be decrypted.
	Damaged uint64 `cbor:"13,keyasint,omitempty" json:"damaged,omitempty"`

	Problem string `cbor:"14,keyasint,omitempty" json:"problem,omitempty"` // message of the level's alarm
}

// A CacheUse holds the statistics of one cache level for one upstream since the node started.
type CacheUse struct {
	Upstream string   `cbor:"10,keyasint" json:"upstream"`
	Level    string   `cbor:"11,keyasint" json:"level" enum:"memory,disk,redis"`
	Hits     uint64   `cbor:"12,keyasint,omitempty" json:"hits"`
	Misses   uint64   `cbor:"13,keyasint,omitempty" json:"misses"`
	Served   uint64   `cbor:"14,keyasint,omitempty" json:"served_bytes"`
	Saved    Duration `cbor:"15,keyasint,omitempty" json:"saved"`   // upstream time saved by the hits
	Entries  int64    `cbor:"16,keyasint,omitempty" json:"entries"` // current count; unknown for Redis
	Bytes    int64    `cbor:"17,keyasint,omitempty" json:"bytes"`   // Current size of the entries. 0 for Redis.
	Voided   uint64   `cbor:"18,keyasint,omitempty" json:"voided"`  // results that were found to be invalidated by a later change

	// Results that were not written, because the queue was full or the level failed.
	Dropped uint64 `cbor:"19,keyasint,omitempty" json:"dropped"`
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
	Upstream string `cbor:"10,keyasint,omitempty" query:"upstream"` // clear only the results of this upstream
}

func (*CacheStatusRequest) About() Resource { return some(record.PatternUpstream) }

func (r *ClearCacheRequest) About() Resource {
	if r.Upstream == "" {
		return cluster
	}
	return one(record.PatternUpstream, r.Upstream)
}
