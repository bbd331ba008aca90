package adminapi

import "encoding/json"

// A NodeLog is an excerpt of the log that a node has written since it started.
type NodeLog struct {
	Node   string        `cbor:"10,keyasint" json:"node"`
	Lines  []NodeLogLine `cbor:"11,keyasint,omitempty" json:"lines"`            // oldest first
	Next   uint64        `cbor:"12,keyasint,omitempty" json:"next"`             // pass as LogsRequest.After to continue
	Missed bool          `cbor:"13,keyasint,omitempty" json:"missed,omitempty"` // some lines after LogsRequest.After were already discarded
}

// A NodeLogLine is one line of the log of a node.
type NodeLogLine struct {
	Number uint64 `cbor:"10,keyasint" json:"number"` // increases with each line, even across node restarts

	// The line as written with `log.format: json`. It has `time`, `level` and `msg`, and `self` is the node. The
	// other fields depend on the message.
	Line json.RawMessage `cbor:"11,keyasint" json:"line" schema:"object"`
}

// Maximum and default of LogsRequest.Limit.
const (
	MaxNodeLogLines     = 2000
	DefaultNodeLogLines = 100
)

// LogsRequest reads lines from one node's log. It does not require a leader.
type LogsRequest struct {
	OfNode
	ReadOptions
	After uint64 `cbor:"10,keyasint,omitempty" query:"after" schema:"minimum=1"`                          // return the lines after this number, as many as fit; 0 means the latest lines
	Limit uint64 `cbor:"11,keyasint,omitempty" query:"limit" schema:"minimum=1 maximum=2000 default=100"` // 1 to MaxNodeLogLines; 0 means DefaultNodeLogLines
	Level string `cbor:"12,keyasint,omitempty" query:"level" enum:"debug,info,warn,error"`                // return only lines at this level or above
}

func (*LogsRequest) About() Resource { return cluster }
