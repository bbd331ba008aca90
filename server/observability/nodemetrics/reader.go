package nodemetrics

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/nodestats"
)

// opMetrics requests a node's recent metrics (docs/format/peer.md).
var opMetrics = peer.Op[metricsRequest, adminapi.NodeNumbers](peerop.Metrics)

// A metricsRequest selects the samples after Since, aggregated by Step. Both are in milliseconds.
type metricsRequest struct {
	Since int64 `cbor:"1,keyasint,omitempty"`
	Step  int64 `cbor:"2,keyasint,omitempty"`

	Server string `cbor:"3,keyasint,omitempty"` // see adminapi.NumbersRequest
	Window int64  `cbor:"4,keyasint,omitempty"` // likewise, in milliseconds
}

// A Reader provides the metrics of any node.
type Reader struct {
	node      *raftnode.Node
	nodeStats *nodestats.Recorder
}

// NewReader returns a Reader, and serves the samples of p to the other nodes.
func NewReader(node *raftnode.Node, p *nodestats.Recorder) *Reader {
	n := &Reader{node, p}
	node.Handle(opMetrics.ServedBy(func(_ context.Context, _ peer.From, q metricsRequest) (adminapi.NodeNumbers, error) {
		return n.local(q), nil
	}))
	return n
}

func (n *Reader) local(q metricsRequest) adminapi.NodeNumbers {
	numbers := adminapi.NodeNumbers{Samples: n.nodeStats.ServerSince(q.Server, time.Duration(q.Since)*time.Millisecond, time.Duration(q.Step)*time.Millisecond), Busy: n.nodeStats.Busy()}
	if window := time.Duration(q.Window) * time.Millisecond; window > 0 {
		numbers.Busy, numbers.Window = n.nodeStats.BusyOver(window), adminapi.DurationOf(window)
	}
	return numbers
}

// Numbers returns the recent metrics of the given node.
func (n *Reader) Numbers(ctx context.Context, node, server string, since adminapi.Time, step, window time.Duration) (adminapi.NodeNumbers, error) {
	q := metricsRequest{int64(since), step.Milliseconds(), server, window.Milliseconds()}
	if node == n.node.Status().Node {
		return n.local(q), nil
	}
	told, err := opMetrics.Call(ctx, n.node, node, q)
	if kind := fault.Of(err); kind == fault.Timeout || kind == fault.OutcomeUnknown {
		err = fault.New(fault.Timeout, "%s did not respond in time", node)
	}
	return told, err
}
