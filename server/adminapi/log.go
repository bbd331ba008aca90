package adminapi

import (
	"context"
	"encoding/json"
)

// A NodeLog is an excerpt of the log that a node has written since it started.
type NodeLog struct {
	Node   string        `cbor:"10,keyasint" json:"node"`
	Lines  []NodeLogLine `cbor:"11,keyasint,omitempty" json:"lines"`            // oldest first
	Next   uint64        `cbor:"12,keyasint,omitempty" json:"next"`             // pass as LogsRequest.After to continue
	Missed bool          `cbor:"13,keyasint,omitempty" json:"missed,omitempty"` // some lines after LogsRequest.After were already discarded
}

// A NodeLogLine is one line of the log of a node.
type NodeLogLine struct {
	Number uint64          `cbor:"10,keyasint" json:"number"` // increases with each line
	Line   json.RawMessage `cbor:"11,keyasint" json:"line"`   // a JSON object with time, level, msg and any other attributes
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
	After uint64 `cbor:"10,keyasint,omitempty" query:"after"` // return the lines after this number, as many as fit; 0 means the latest lines
	Limit uint64 `cbor:"11,keyasint,omitempty" query:"limit"` // 1 to MaxNodeLogLines; 0 means DefaultNodeLogLines
	Level string `cbor:"12,keyasint,omitempty" query:"level"` // minimum level: debug, info, warn or error; empty means all
}

func (*LogsRequest) op() Op          { return OpLogs }
func (*LogsRequest) About() Resource { return cluster }

// Logs returns lines from a node's log.
func (c *Client) Logs(ctx context.Context, r *LogsRequest) (NodeLog, Info, error) {
	return call[NodeLog](ctx, c, r)
}
