package adminapi

// Numbers holds the recent metrics of the nodes.
type Numbers struct {
	Step    Duration      `cbor:"10,keyasint" json:"step"`              // interval between samples
	Nodes   []NodeNumbers `cbor:"11,keyasint,omitempty" json:"nodes"`   // sorted by name
	Cluster []AppSample   `cbor:"12,keyasint,omitempty" json:"cluster"` // aggregated over the nodes that responded: sums, and the worst latency
	Busy                  // aggregated like Cluster
}

// NodeNumbers holds the samples of one node, oldest first.
type NodeNumbers struct {
	Node    string   `cbor:"10,keyasint" json:"node"`
	Problem string   `cbor:"11,keyasint,omitempty" json:"problem,omitempty"` // why the node returned no samples
	Samples []Sample `cbor:"12,keyasint,omitempty" json:"samples"`           // oldest first
	Busy    Busy     `cbor:"15,keyasint,omitzero" json:"-"`                  // sent only between nodes, for aggregation

	Window Duration `cbor:"16,keyasint,omitempty" json:"window,omitzero"` // of the request; 0 if the node counted only the last minute
}

// Busy lists the tools, servers and users that were active in the last minute, busiest first.
type Busy struct {
	Tools   []UseNumbers `cbor:"13,keyasint,omitempty" json:"tools"`   // tools called on any node in the last minute, busiest first
	Servers []UseNumbers `cbor:"14,keyasint,omitempty" json:"servers"` // upstreams called in the last minute, busiest first

	// Users who sent requests in the last minute. Absent if the caller is not allowed to list all sessions.
	Users []UseNumbers `cbor:"15,keyasint,omitempty" json:"users,omitzero"`

	// Messages that a policy rejected in the last minute. Each name is a reason, as in the `denial` of an audit
	// event.
	Denials []UseNumbers `cbor:"16,keyasint,omitempty" json:"denials"`
}

// UseNumbers holds the last minute's traffic of one tool, server or user.
type UseNumbers struct {
	// SERVER__TOOL for a tool, or ISSUER#NAME for a user. `SERVER___other` covers a server's tools that are not
	// tracked individually, and `_other` all the rest.
	Name string `cbor:"10,keyasint" json:"name"`

	Calls  uint64   `cbor:"15,keyasint,omitempty" json:"calls"`
	Errors uint64   `cbor:"16,keyasint,omitempty" json:"errors"` // includes tool errors and denials
	Denied uint64   `cbor:"17,keyasint,omitempty" json:"denied"` // calls that a policy rejected
	Rate   float64  `cbor:"11,keyasint,omitempty" json:"rate"`   // calls per second in the latest sample
	P50    *float64 `cbor:"13,keyasint,omitempty" json:"p50_ms,omitempty"`
	P99    *float64 `cbor:"14,keyasint,omitempty" json:"p99_ms,omitempty"`

	// Calls that were invalid, were canceled or needed a login. `errors` includes them.
	CallerErrors uint64 `cbor:"18,keyasint,omitempty" json:"caller_errors,omitempty"`

	HasErrors bool `cbor:"19,keyasint,omitempty" json:"has_errors,omitempty"` // at least a tenth of the other calls that were not denied have failed
}

// UpstreamErrors returns the number of calls that failed because of a server or the gateway.
func (u *UseNumbers) UpstreamErrors() uint64 {
	return u.Errors - min(u.Denied+u.CallerErrors, u.Errors)
}

// A Sample holds a node's metrics at one point in time. Absent values are unknown.
type Sample struct {
	System SystemSample `cbor:"10,keyasint" json:"system"`
	App    AppSample    `cbor:"11,keyasint" json:"app"`
	Raft   RaftSample   `cbor:"12,keyasint" json:"raft"`
}

// A SystemSample holds the resource usage of the machine or container.
type SystemSample struct {
	Timestamp Time `cbor:"10,keyasint" json:"timestamp"`

	// CPU usage as a percentage of the capacity of the machine or container.
	CPU *float64 `cbor:"11,keyasint,omitempty" json:"cpu,omitempty"`

	Memory      *uint64  `cbor:"12,keyasint,omitempty" json:"memory,omitempty"` // bytes in use
	MemoryTotal *uint64  `cbor:"13,keyasint,omitempty" json:"memory_total,omitempty"`
	Disk        *float64 `cbor:"14,keyasint,omitempty" json:"disk,omitempty"` // percent in use
	DiskTotal   *uint64  `cbor:"15,keyasint,omitempty" json:"disk_total,omitempty"`
	Network     Network  `cbor:"16,keyasint,omitzero" json:"network,omitzero"` // bytes per second on all interfaces except loopback
}

// Network holds the throughput of all non-loopback interfaces, in bytes per second.
type Network struct {
	In  *float64 `cbor:"10,keyasint,omitempty" json:"in,omitempty"`
	Out *float64 `cbor:"11,keyasint,omitempty" json:"out,omitempty"`
}

// An AppSample holds the gateway's application metrics.
type AppSample struct {
	Timestamp  Time         `cbor:"10,keyasint" json:"timestamp"`
	Sessions   uint64       `cbor:"11,keyasint,omitempty" json:"sessions"` // live sessions: the cluster's replicated sessions plus OwnSessions
	Messages   MessageCount `cbor:"12,keyasint" json:"messages"`
	Resources  uint64       `cbor:"13,keyasint,omitempty" json:"resources"`            // number of resources that the upstreams list
	Errors     uint64       `cbor:"14,keyasint,omitempty" json:"errors"`               // messages rejected, failed or lost since the node started
	ToolErrors uint64       `cbor:"15,keyasint,omitempty" json:"tool_errors"`          // calls whose tool reported an error
	ErrorRate  *float64     `cbor:"16,keyasint,omitempty" json:"error_rate,omitempty"` // errors per second
	P50        *float64     `cbor:"17,keyasint,omitempty" json:"p50_ms,omitempty"`     // median request latency
	P99        *float64     `cbor:"18,keyasint,omitempty" json:"p99_ms,omitempty"`     // 99th percentile request latency
	Streams    uint64       `cbor:"19,keyasint,omitempty" json:"streams"`              // open client streams

	// Sessions in the `memory` and `node` backends, which only one node stores.
	OwnSessions uint64 `cbor:"20,keyasint,omitempty" json:"own_sessions,omitempty"`

	DenialRate *float64      `cbor:"21,keyasint,omitempty" json:"denial_rate,omitempty"` // denials per second; included in ErrorRate
	Server     *ServerSample `cbor:"22,keyasint,omitempty" json:"server,omitempty"`      // see NumbersRequest.Server; nil if unknown

	// Errors per second at all upstreams, without denials and caller errors.
	UpstreamErrorRate *float64 `cbor:"23,keyasint,omitempty" json:"upstream_error_rate,omitempty"`
}

// A ServerSample holds the requests to one upstream. Rates are per second.
type ServerSample struct {
	Rate       float64  `cbor:"10,keyasint,omitempty" json:"rate"`
	ErrorRate  float64  `cbor:"11,keyasint,omitempty" json:"error_rate"` // includes errors reported by tools, but not denials
	DenialRate float64  `cbor:"12,keyasint,omitempty" json:"denial_rate"`
	P50        *float64 `cbor:"13,keyasint,omitempty" json:"p50_ms,omitempty"`
	P99        *float64 `cbor:"14,keyasint,omitempty" json:"p99_ms,omitempty"`
}

// A MessageCount counts the messages received from clients.
type MessageCount struct {
	Total uint64   `cbor:"10,keyasint,omitempty" json:"total"`          // since the node started
	Rate  *float64 `cbor:"11,keyasint,omitempty" json:"rate,omitempty"` // per second
}

// A RaftSample holds the node's Raft state.
type RaftSample struct {
	Role      string `cbor:"10,keyasint,omitempty" json:"role"`
	Term      uint64 `cbor:"11,keyasint,omitempty" json:"term"`
	Leader    string `cbor:"12,keyasint,omitempty" json:"leader,omitempty"`
	Applied   uint64 `cbor:"13,keyasint,omitempty" json:"applied_index"`
	Committed uint64 `cbor:"14,keyasint,omitempty" json:"committed_index"`

	// Median time from proposing an entry until it is applied, in milliseconds. Absent unless the node committed
	// an entry as the leader in this interval.
	CommitP50 *float64 `cbor:"15,keyasint,omitempty" json:"commit_p50,omitempty"`

	CommitP99 *float64 `cbor:"16,keyasint,omitempty" json:"commit_p99,omitempty"` // the 99th percentile of the same time
}

// NumbersRequest reads up to the last hour of metrics. It does not require a leader.
type NumbersRequest struct {
	ReadOptions
	Since Time `cbor:"10,keyasint,omitempty" query:"since"` // return samples after this time; 0 means all

	// Merge samples into intervals of this length, at least 5s. 0 means no merging.
	Step Duration `cbor:"11,keyasint,omitempty" query:"step"`

	Node string   `cbor:"12,keyasint,omitempty" query:"node"`  // if set, return only this node's metrics
	Last Duration `cbor:"13,keyasint,omitempty" query:"since"` // replaces Since with an age, measured by the responding node's clock

	Server string `cbor:"14,keyasint,omitempty" query:"server"` // if set, add the traffic of this upstream to the samples

	// The period that `tools`, `servers`, `users` and `denials` cover instead of the last minute, from 1m to 1h.
	// Their rates are then means, and their latencies are the highest values of any sample. `users` counts the 101
	// busiest users of each sample.
	Window Duration `cbor:"15,keyasint,omitempty" query:"window"`
}

func (*NumbersRequest) About() Resource { return cluster }
