package adminapi

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Process is a child process of a stdio upstream. Only its owning node can run it.
type Process struct {
	Node     string `cbor:"10,keyasint" json:"node"`                               // the owning node
	Slot     string `cbor:"11,keyasint" json:"slot"`                               // identifies the process within the upstream; a number if callers share it
	PID      int    `cbor:"12,keyasint,omitempty" json:"pid,omitempty"`            // 0 if not running
	Restarts uint64 `cbor:"13,keyasint,omitempty" json:"restarts,omitempty"`       // restarts on Node since it became the owner
	Failures int    `cbor:"14,keyasint,omitempty" json:"failures,omitempty"`       // consecutive failures
	Since    Time   `cbor:"15,keyasint,omitempty" json:"since,omitzero"`           // time of the last start
	LastExit string `cbor:"16,keyasint,omitempty" json:"last_exit,omitempty"`      // how the previous process on Node exited
	Problem  string `cbor:"17,keyasint,omitempty" json:"problem,omitempty"`        // why only Node and Slot are known
	Standby  bool   `cbor:"18,keyasint,omitempty" json:"standby,omitempty"`        // waiting to replace this slot's process on another node
	Ready    bool   `cbor:"19,keyasint,omitempty" json:"ready,omitempty"`          // the standby is started and initialized
	Resident int64  `cbor:"20,keyasint,omitempty" json:"resident_bytes,omitempty"` // memory of the process and its descendants; 0 if unknown
	Starting Time   `cbor:"21,keyasint,omitempty" json:"starting,omitzero"`        // when a start began that has not yet produced a response; a server may install itself first
	Said     string `cbor:"22,keyasint,omitempty" json:"said,omitempty"`           // while starting, its latest output as one line

	Network *ProcessNetwork `cbor:"23,keyasint,omitempty" json:"network,omitempty"` // nil unless its sandbox has denied or observed connections
}

// An UpstreamLog holds the latest output of a stdio upstream's processes.
type UpstreamLog struct {
	Lines   []LogLine    `cbor:"10,keyasint,omitempty" json:"lines"`             // in chronological order
	Earlier uint64       `cbor:"11,keyasint,omitempty" json:"earlier,omitempty"` // number of lines before these
	Missing []MissingLog `cbor:"12,keyasint,omitempty" json:"missing,omitempty"`
}

// A LogLine is a line of stderr, or a message from the node about the process. Terminal control
// characters are escaped, so it is safe to print.
type LogLine struct {
	Node string `cbor:"10,keyasint" json:"node"`
	Slot string `cbor:"11,keyasint" json:"slot"`
	At   Time   `cbor:"12,keyasint" json:"at"`
	Text string `cbor:"13,keyasint" json:"text"`
}

// A MissingLog identifies a node whose lines could not be retrieved.
type MissingLog struct {
	Node    string `cbor:"10,keyasint" json:"node"`
	Problem string `cbor:"11,keyasint" json:"problem"`
}

// UpstreamLogRequest reads the output of an upstream's processes from the nodes that own them. It
// fails with [CodeInvalid] if the transport is not stdio.
type UpstreamLogRequest struct {
	ReadOptions
	Alias string `cbor:"10,keyasint" path:"alias"`
	Lines uint64 `cbor:"11,keyasint,omitempty" query:"lines"` // number of most recent lines, 1 to 1000; 0 means 100
}

// Pools holds one node's connection pools for the upstreams that it has used.
type Pools struct {
	Node  string      `cbor:"10,keyasint" json:"node"`
	Items []PoolState `cbor:"11,keyasint,omitempty" json:"items"` // sorted by alias
}

// A PoolState is the state of a node's pool for one upstream.
type PoolState struct {
	Alias       string   `cbor:"10,keyasint" json:"alias"`
	Transport   string   `cbor:"11,keyasint" json:"transport"`
	Size        int      `cbor:"12,keyasint,omitempty" json:"size"` // for stdio, the maximum number of processes in the cluster
	MaxOverflow int      `cbor:"13,keyasint,omitempty" json:"max_overflow"`
	InUse       int      `cbor:"14,keyasint,omitempty" json:"in_use"`                // calls in flight
	Waiting     int      `cbor:"15,keyasint,omitempty" json:"waiting"`               // calls waiting for a slot
	Refused     uint64   `cbor:"16,keyasint,omitempty" json:"refused"`               // calls that got no slot since the upstream was last changed
	Connections int      `cbor:"17,keyasint,omitempty" json:"connections,omitempty"` // open connections, in use or idle
	Processes   int      `cbor:"18,keyasint,omitempty" json:"processes,omitempty"`   // for stdio, the processes running on this node
	KeepAlive   Duration `cbor:"19,keyasint,omitempty" json:"keep_alive"`            // idle timeout of a connection or stdio process; 0 for a shared process that never stops
	Timeout     Duration `cbor:"20,keyasint,omitempty" json:"timeout"`               // how long a call waits for a slot
}

// PoolsRequest reads the pools of one node.
type PoolsRequest struct{ ReadOptions }

func (*UpstreamLogRequest) op() Op { return OpUpstreamLog }
func (*PoolsRequest) op() Op       { return OpPools }

func (r *UpstreamLogRequest) About() Resource { return one(record.PatternUpstream, r.Alias) }
func (*PoolsRequest) About() Resource         { return some(record.PatternUpstream) }

// UpstreamLog returns the latest output of an upstream's processes.
func (c *Client) UpstreamLog(ctx context.Context, r *UpstreamLogRequest) (UpstreamLog, Info, error) {
	return call[UpstreamLog](ctx, c, r)
}

// Pools returns the pools of the responding node.
func (c *Client) Pools(ctx context.Context, r *PoolsRequest) (Pools, Info, error) {
	return call[Pools](ctx, c, r)
}
