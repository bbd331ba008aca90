// Package largecall lets a request to another node exceed a frame, as a client's message can. Wrap a
// node with [New].
package largecall

import (
	"context"
	"crypto/rand"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// opLargePart fetches a part of a large request from its sender (docs/format/peer.md). The large call
// itself is untyped, because it returns the response of the operation that it carries.
var opLargePart = peer.Op[largeBody, []byte](peerop.LargePart)

const (
	maxFrameBody     = 4 << 20 // see peer.Limits
	largePartBytes   = 1 << 20
	largeCallsAtOnce = 16
)

// Peers sends and serves the operations between nodes. *raftnode.Node implements it.
type Peers interface {
	Handle(op uint16, h peer.Handler)
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
}

// Calls implements Peers for bodies of any size. The receiver fetches a large body in parts during the
// call, so no state outlives the call.
type Calls struct {
	node   Peers
	memory *capacity.Limiter

	handlers sync.Map // peer.Handler by operation
	bodies   sync.Map // []byte by ID, for the calls in flight
	serving  atomic.Int32
}

// A largeBody refers to the request body of a call in flight.
type largeBody struct {
	ID     string `cbor:"1,keyasint"`
	Op     uint16 `cbor:"2,keyasint"`
	Size   int    `cbor:"3,keyasint"`
	Offset int    `cbor:"4,keyasint,omitempty"` // of the requested part
}

// New registers the operations of large calls with node. Their bodies count against memory.
func New(node Peers, memory *capacity.Limiter) *Calls {
	l := &Calls{node: node, memory: memory}
	node.Handle(peerop.LargeCall, l.serveCall)
	node.Handle(opLargePart.ServedBy(l.servePart))
	return l
}

// Handle registers h for both ordinary and large calls.
func (l *Calls) Handle(op uint16, h peer.Handler) {
	l.handlers.Store(op, h)
	l.node.Handle(op, h)
}

// Call runs op on node. A body that fits in a frame is sent as usual.
func (l *Calls) Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error) {
	if len(body) <= maxFrameBody {
		return l.node.Call(ctx, node, op, body)
	}
	q := largeBody{ID: rand.Text(), Op: op, Size: len(body)}
	reference, err := record.Encode(q)
	if err != nil {
		return nil, err
	}
	l.bodies.Store(q.ID, body)
	defer l.bodies.Delete(q.ID)
	return l.node.Call(ctx, node, peerop.LargeCall, reference)
}

func (l *Calls) serveCall(ctx context.Context, from peer.From, reference []byte) ([]byte, error) {
	var q largeBody
	if err := record.DecodeMessage(reference, &q); err != nil {
		return nil, fault.New(fault.Invalid, "cannot decode a large call from node %s: %w", from.Node, err)
	}
	handler, ok := l.handlers.Load(q.Op)
	if !ok || q.Size <= 0 || q.Size > mcp.Inbound.Relayed().Bytes {
		return nil, fault.New(fault.TooLarge, "operation %d does not accept %d bytes", q.Op, q.Size)
	}
	var memory capacity.Hold
	defer memory.Release()
	defer l.serving.Add(-1)
	if l.serving.Add(1) > largeCallsAtOnce || l.memory.AcquireNow(&memory, capacity.Holder{}, int64(q.Size)) != nil {
		return nil, fault.New(fault.Overloaded, "cannot forward the message: the other node is receiving too many large messages").
			WithHint("send the message again in a moment").After(time.Second)
	}
	body := make([]byte, 0, q.Size)
	for q.Offset = 0; q.Offset < q.Size; q.Offset += largePartBytes {
		part, err := opLargePart.Call(ctx, l.node, from.Node, q)
		if err != nil {
			return nil, err
		}
		body = append(body, part...)
	}
	return handler.(peer.Handler)(ctx, from, body)
}

func (l *Calls) servePart(_ context.Context, _ peer.From, q largeBody) ([]byte, error) {
	stored, _ := l.bodies.Load(q.ID)
	body, _ := stored.([]byte)
	if q.Offset < 0 || q.Offset >= len(body) {
		return nil, fault.New(fault.Invalid, "cannot read a large call at offset %d: the call has ended", q.Offset)
	}
	return body[q.Offset:min(q.Offset+largePartBytes, len(body))], nil
}
