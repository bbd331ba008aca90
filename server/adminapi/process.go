package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// A Process is a child process of a stdio upstream. Only its owning node can run it.
type Process struct {
	Node     string `cbor:"10,keyasint" json:"node"`                          // the node that owns the process
	Slot     string `cbor:"11,keyasint" json:"slot"`                          // identifies the process within the upstream; a number if callers share it
	PID      int    `cbor:"12,keyasint,omitempty" json:"pid,omitempty"`       // 0 if not running
	Restarts uint64 `cbor:"13,keyasint,omitempty" json:"restarts,omitempty"`  // restarts on Node since it became the owner
	Failures int    `cbor:"14,keyasint,omitempty" json:"failures,omitempty"`  // consecutive failures
	Since    Time   `cbor:"15,keyasint,omitempty" json:"since,omitzero"`      // time of the last start
	LastExit string `cbor:"16,keyasint,omitempty" json:"last_exit,omitempty"` // how the previous process on Node exited
	Problem  string `cbor:"17,keyasint,omitempty" json:"problem,omitempty"`   // why only Node and Slot are known
	Standby  bool   `cbor:"18,keyasint,omitempty" json:"standby,omitempty"`   // waiting to replace this slot's process on another node

	// Whether the standby is started and initialized, so that it can take over.
	Ready bool `cbor:"19,keyasint,omitempty" json:"ready,omitempty"`

	Resident int64  `cbor:"20,keyasint,omitempty" json:"resident_bytes,omitempty" schema:"format=int64"` // memory of the process and its descendants; 0 if unknown
	Starting Time   `cbor:"21,keyasint,omitempty" json:"starting,omitzero"`                              // when a start began that has not yet produced a response; a server may install itself first
	Said     string `cbor:"22,keyasint,omitempty" json:"said,omitempty"`                                 // while starting, its latest output as one line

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
	Text string `cbor:"13,keyasint" json:"text"` // the line, with only printable characters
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
	Alias string `cbor:"10,keyasint" path:"alias" schema:"pattern=^[a-z0-9][a-z0-9-]{0,15}$"`

	// Number of latest lines to return. Defaults to 100. The response is limited to 512 KiB, so it can have fewer
	// lines.
	Lines uint64 `cbor:"11,keyasint,omitempty" query:"lines" schema:"minimum=1 maximum=1000"`
}

// Pools holds one node's connection pools for the upstreams that it has used.
type Pools struct {
	Node  string      `cbor:"10,keyasint" json:"node"`            // the responding node
	Items []PoolState `cbor:"11,keyasint,omitempty" json:"items"` // sorted by alias
}

// A PoolState is the state of a node's pool for one upstream.
type PoolState struct {
	Alias       string `cbor:"10,keyasint" json:"alias"`
	Transport   string `cbor:"11,keyasint" json:"transport" enum:"http,sse,tcp,websocket,stdio,rest,client"`
	Size        int    `cbor:"12,keyasint,omitempty" json:"size"` // for stdio, the maximum number of processes in the cluster
	MaxOverflow int    `cbor:"13,keyasint,omitempty" json:"max_overflow"`
	InUse       int    `cbor:"14,keyasint,omitempty" json:"in_use"`  // calls in flight
	Waiting     int    `cbor:"15,keyasint,omitempty" json:"waiting"` // calls waiting for a slot

	// Calls rejected for lack of a slot since the upstream's record last changed.
	Refused uint64 `cbor:"16,keyasint,omitempty" json:"refused"`

	Connections int `cbor:"17,keyasint,omitempty" json:"connections,omitempty"` // open connections, in use or idle
	Processes   int `cbor:"18,keyasint,omitempty" json:"processes,omitempty"`   // for stdio, the processes running on this node

	// Idle timeout of a connection or, for `stdio`, of a process. 0s for a shared process that is never stopped
	// for being idle.
	KeepAlive Duration `cbor:"19,keyasint,omitempty" json:"keep_alive"`

	Timeout Duration `cbor:"20,keyasint,omitempty" json:"timeout"` // how long a call waits for a slot
}

// PoolsRequest reads the pools of one node.
type PoolsRequest struct{ ReadOptions }

func (r *UpstreamLogRequest) About() Resource { return one(record.PatternUpstream, r.Alias) }
func (*PoolsRequest) About() Resource         { return some(record.PatternUpstream) }
