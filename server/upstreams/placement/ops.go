package placement

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
)

// Peer RPC operations (docs/format/peer.md).
var (
	opRenew = peer.Op[renewRequest, renewResponse](peerop.LeaseRenew) // renew the caller's lease
	opPlace = peer.Op[placeRequest, placeResponse](peerop.ClaimPlace) // find, assign or move a claim
)

type (
	renewRequest struct {
		Node    string    `cbor:"1,keyasint"`
		Process record.ID `cbor:"2,keyasint"`
		Leaving bool      `cbor:"3,keyasint,omitempty"` // assign no more claims to this process
	}

	renewResponse struct {
		Index uint64 `cbor:"1,keyasint"` // the node must apply this index before the lease starts
	}

	// placeRequest looks up or assigns the named claim. With Token set, it moves the claim to
	// another node.
	placeRequest struct {
		Name    string   `cbor:"1,keyasint"`
		Command string   `cbor:"2,keyasint"`
		Limit   int      `cbor:"3,keyasint,omitempty"` // maximum number of claims for the upstream
		From    string   `cbor:"4,keyasint,omitempty"` // with Token, the node that gives up the claim
		Token   uint64   `cbor:"5,keyasint,omitempty"`
		Full    []string `cbor:"6,keyasint,omitempty"` // nodes to choose last
	}

	placeResponse struct {
		Claim record.Claim `cbor:"1,keyasint"`
	}
)

// serve registers the peer RPC handlers.
func (p *Placement) serve() {
	p.node.Handle(opRenew.ServedBy(func(ctx context.Context, from peer.From, q renewRequest) (renewResponse, error) {
		if q.Node != from.Node || q.Process != from.Process {
			return renewResponse{}, fault.New(fault.Invalid, "node %s requested the lease of another process", from.Node)
		}
		return p.renewed(ctx, q)
	}))
	p.node.Handle(opPlace.ServedBy(func(ctx context.Context, _ peer.From, q placeRequest) (placeResponse, error) {
		return p.placed(ctx, q)
	}))
}
