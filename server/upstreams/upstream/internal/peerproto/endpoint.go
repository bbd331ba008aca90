package peerproto

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/membudget"
)

// A Transport provides calls to and from other nodes. *raftnode.Node implements it.
type Transport interface {
	Handle(op uint16, h peer.Handler)
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
}

// An Endpoint is one node's side of the protocol. It is safe for concurrent use.
type Endpoint struct {
	self          string
	peers         Transport
	chunkedBodies chunkedBodies
	inlineBytes   atomic.Int64 // see maxInlineInFlight
	sending       sync.Map     // by node, a *semaphore.Weighted for the bytes of chunks in flight
}

// NewEndpoint returns the endpoint of the node self. Chunked bodies from other nodes are charged to
// copies of meter, and limited to maxBody bytes each. If peers is nil, the endpoint must not be used.
func NewEndpoint(self string, peers Transport, meter membudget.Meter, maxBody int) *Endpoint {
	e := &Endpoint{self: self, peers: peers}
	e.chunkedBodies = chunkedBodies{meter: meter, maxSize: maxBody, pending: make(map[chunkedBodyKey]*chunkedBody)}
	e.chunkedBodies.lastNumber = rand.Uint64() // peers may still hold chunks from a previous run of this node
	if peers != nil {
		peers.Handle(peerop.UpstreamChunk, e.serveChunk)
	}
	return e
}

// DetailNode is the detail key that marks a failed hop to another node. Its value is the node's
// name.
const DetailNode = "node"

// An Op is like a peer.Op, but large bodies are chunked in both directions.
type Op[Q, A any] uint16

// Handle registers h for op. The context of h ends when the chunks of its response have been sent.
func (op Op[Q, A]) Handle(e *Endpoint, h func(context.Context, peer.From, *Q) (A, error)) {
	e.peers.Handle(uint16(op), func(ctx context.Context, from peer.From, body []byte) ([]byte, error) {
		data, release, err := e.resolveBody(from.Node, body)
		if err != nil {
			return nil, err
		}
		q := new(Q)
		err = record.DecodeMessage(data, q)
		if release(); err != nil {
			return nil, fault.New(fault.Invalid, "cannot decode operation %d from node %s: %w", op, from.Node, err)
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		a, err := h(ctx, from, q)
		if err != nil {
			return nil, err
		}
		reply, err := e.encodeBody(ctx, from.Node, a)
		if err != nil { // the operation has run, regardless of the kind of error
			return nil, fault.New(fault.OutcomeUnknown, "no response from node %s, which holds the upstream: %w", e.self, err).
				WithDetail(callcause.Detail, callcause.NodeLost).
				WithHint("the call may have been executed").WithDetail(DetailNode, e.self)
		}
		return reply, nil
	})
}

// Call runs op on node and returns the decoded response.
func (op Op[Q, A]) Call(ctx context.Context, e *Endpoint, node string, q *Q) (A, error) {
	var a A
	body, inFlight, err := e.encodeRequest(ctx, node, q)
	defer e.inlineBytes.Add(-inFlight)
	if err != nil {
		return a, forwardingError(node, err)
	}
	reply, err := e.peers.Call(ctx, node, uint16(op), body)
	if err != nil {
		return a, forwardingError(node, err)
	}
	data, release, err := e.resolveBody(node, reply)
	if err != nil {
		return a, err
	}
	defer release()
	if err := record.DecodeMessage(data, &a); err != nil {
		return a, fault.New(fault.Internal, "cannot decode the response of node %s to operation %d: %w", node, op, err)
	}
	return a, nil
}

// forwardingError converts the error of a peer call into an error for the upstream's caller.
func forwardingError(node string, err error) error {
	if f, ok := errors.AsType[*fault.Error](err); ok && (f.Details["upstream"] != "" || f.Details[DetailNode] != "" || callcause.General(f.Details[callcause.Detail]) == callcause.BadResponse) {
		return err // the node responded with an error about the upstream
	}
	switch kind := fault.Of(err); {
	case kind == fault.Unreachable, peer.ReasonOf(err) == peer.ReasonNoClusterID: // an empty node runs no operation
		return Unreachable(node, err)
	case kind == fault.OutcomeUnknown:
		f := fault.New(fault.OutcomeUnknown, "node %s, which held the upstream, was lost during the call", node).
			WithDetail(callcause.Detail, callcause.NodeLost).
			WithHint("the call may have been executed").WithDetail(DetailNode, node)
		f.Cause = err
		return f
	}
	return err
}

// Unreachable returns the error for an operation that node has not run, because of the failure err.
func Unreachable(node string, err error) error {
	f := fault.New(fault.Unreachable, "node %s, which holds the upstream, cannot be reached", node).
		WithDetail(callcause.Detail, callcause.NodeLost).WithDetail(DetailNode, node).After(time.Second)
	f.Cause = err
	return f
}
