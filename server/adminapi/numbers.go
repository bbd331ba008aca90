package adminapi

import (
	"context"
	"net/url"
)

// Numbers are what nodes have measured of themselves.
type Numbers struct {
	Step    Duration      `cbor:"10,keyasint" json:"step"`              // between two samples
	Nodes   []NodeNumbers `cbor:"11,keyasint,omitempty" json:"nodes"`   // in the order of their names
	Cluster []AppSample   `cbor:"12,keyasint,omitempty" json:"cluster"` // of all nodes that answered together: sums, and the worst latency
	Busy                  // likewise
}

// NodeNumbers are those of one node, oldest first.
type NodeNumbers struct {
	Node    string   `cbor:"10,keyasint" json:"node"`
	Problem string   `cbor:"11,keyasint,omitempty" json:"problem,omitempty"` // why it has given none
	Samples []Sample `cbor:"12,keyasint,omitempty" json:"samples"`
	Busy    Busy     `cbor:"15,keyasint,omitzero" json:"-"` // what it tells the node that asks for all
}

// Busy is what was used in the last minute, the busiest first.
type Busy struct {
	Tools   []UseNumbers `cbor:"13,keyasint,omitempty" json:"tools"`
	Servers []UseNumbers `cbor:"14,keyasint,omitempty" json:"servers"`
	Users   []UseNumbers `cbor:"15,keyasint,omitempty" json:"users,omitzero"` // absent: the caller may not list everybody's sessions
}

// UseNumbers say how much a tool or a server was used in the last minute, or how much a user has sent.
type UseNumbers struct {
	Name   string   `cbor:"10,keyasint" json:"name"` // of a tool SERVER__TOOL, of a user ISSUER#NAME; _other: all that have no numbers of their own
	Calls  uint64   `cbor:"15,keyasint,omitempty" json:"calls"`
	Errors uint64   `cbor:"16,keyasint,omitempty" json:"errors"` // those of tools included
	Rate   float64  `cbor:"11,keyasint,omitempty" json:"rate"`   // calls a second at the newest sample
	P50    *float64 `cbor:"13,keyasint,omitempty" json:"p50_ms,omitempty"`
	P99    *float64 `cbor:"14,keyasint,omitempty" json:"p99_ms,omitempty"`
}

// A Sample is what a node has measured at one moment. What is absent was not known.
type Sample struct {
	System SystemSample `cbor:"10,keyasint" json:"system"`
	App    AppSample    `cbor:"11,keyasint" json:"app"`
	Raft   RaftSample   `cbor:"12,keyasint" json:"raft"`
}

// A SystemSample is what the machine has, or the container.
type SystemSample struct {
	Timestamp   Time     `cbor:"10,keyasint" json:"timestamp"`
	CPU         *float64 `cbor:"11,keyasint,omitempty" json:"cpu,omitempty"`    // in use, in percent of what there is
	Memory      *uint64  `cbor:"12,keyasint,omitempty" json:"memory,omitempty"` // in use, in bytes
	MemoryTotal *uint64  `cbor:"13,keyasint,omitempty" json:"memory_total,omitempty"`
	Disk        *float64 `cbor:"14,keyasint,omitempty" json:"disk,omitempty"` // in use, in percent
	DiskTotal   *uint64  `cbor:"15,keyasint,omitempty" json:"disk_total,omitempty"`
	Network     Network  `cbor:"16,keyasint,omitzero" json:"network,omitzero"`
}

// Network is how many bytes a second went over all interfaces but loopback.
type Network struct {
	In  *float64 `cbor:"10,keyasint,omitempty" json:"in,omitempty"`
	Out *float64 `cbor:"11,keyasint,omitempty" json:"out,omitempty"`
}

// An AppSample is what this program does.
type AppSample struct {
	Timestamp  Time         `cbor:"10,keyasint" json:"timestamp"`
	Sessions   uint64       `cbor:"11,keyasint,omitempty" json:"sessions"` // live ones: the replicated ones of the cluster, and OwnSessions
	Messages   MessageCount `cbor:"12,keyasint" json:"messages"`
	Resources  uint64       `cbor:"13,keyasint,omitempty" json:"resources"`            // that the upstreams list
	Errors     uint64       `cbor:"14,keyasint,omitempty" json:"errors"`               // messages that were refused, failed or lost since the node has started
	ToolErrors uint64       `cbor:"15,keyasint,omitempty" json:"tool_errors"`          // calls whose tool reported an error
	ErrorRate  *float64     `cbor:"16,keyasint,omitempty" json:"error_rate,omitempty"` // errors a second
	P50        *float64     `cbor:"17,keyasint,omitempty" json:"p50_ms,omitempty"`     // half of the requests took at most this long
	P99        *float64     `cbor:"18,keyasint,omitempty" json:"p99_ms,omitempty"`     // 99 of 100 did
	Streams    uint64       `cbor:"19,keyasint,omitempty" json:"streams"`              // that clients hold open

	OwnSessions uint64 `cbor:"20,keyasint,omitempty" json:"own_sessions,omitempty"` // that one node alone has
}

// A MessageCount is how many messages clients have sent.
type MessageCount struct {
	Total uint64   `cbor:"10,keyasint,omitempty" json:"total"`          // since the node has started
	Rate  *float64 `cbor:"11,keyasint,omitempty" json:"rate,omitempty"` // a second
}

// A RaftSample is the node's place in the cluster.
type RaftSample struct {
	Role      string `cbor:"10,keyasint,omitempty" json:"role"`
	Term      uint64 `cbor:"11,keyasint,omitempty" json:"term"`
	Leader    string `cbor:"12,keyasint,omitempty" json:"leader,omitempty"`
	Applied   uint64 `cbor:"13,keyasint,omitempty" json:"applied_index"`
	Committed uint64 `cbor:"14,keyasint,omitempty" json:"committed_index"`
}

// NumbersRequest asks for the newest hour of numbers. It needs no leader.
type NumbersRequest struct {
	ReadOptions
	Since Time     `cbor:"10,keyasint,omitempty"` // samples behind it; 0: all that there are
	Step  Duration `cbor:"11,keyasint,omitempty"` // samples are put together for so long; 0: as they were taken
	Node  string   `cbor:"12,keyasint,omitempty"` // of one node alone
	Last  Duration `cbor:"13,keyasint,omitempty"` // in the place of Since: how long ago, by the clock of the node that is asked
}

func (*NumbersRequest) op() Op          { return OpNumbers }
func (*NumbersRequest) About() Resource { return cluster }
func (*NumbersRequest) body() any       { return nil }

func (r *NumbersRequest) parameters(q url.Values) {
	if r.Since != 0 {
		q.Set("since", r.Since.String())
	}
	if r.Last != 0 {
		q.Set("since", r.Last.String())
	}
	if r.Step != 0 {
		q.Set("step", r.Step.String())
	}
	setIf(q, "node", r.Node)
}

// Numbers asks a node for what all nodes have measured.
func (c *Client) Numbers(ctx context.Context, r *NumbersRequest) (Numbers, Info, error) {
	return call[Numbers](ctx, c, r)
}
