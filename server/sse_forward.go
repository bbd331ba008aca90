package server

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/front"
)

// opPosted forwards an HTTP+SSE message to the node that holds the client's stream
// (docs/format/peer.md). Operation numbers are permanent.
const opPosted = raftnode.FirstOp + 100

const postedTimeout = 5 * time.Second

func (s *dataPlane) forwardPosted(ctx context.Context, node string, p front.Posted) error {
	if status := s.node.Status(); !slices.Contains(status.Voters, node) && !slices.Contains(status.Replicas, node) {
		return front.ErrNoStream()
	}
	_, err := peer.Ask[struct{}](ctx, s.largeCalls.Call, node, opPosted, p)
	switch fault.Of(err) {
	case 0, fault.NotFound, fault.Overloaded, fault.TooLarge:
		return err
	case fault.Unsupported: // the node's release does not support HTTP+SSE
		return front.ErrNoStream()
	default:
		return fault.New(fault.OutcomeUnknown, "node %s, which holds this session's stream, did not respond: %v", node, err).
			WithHint("if the stream has ended, open a new stream; the message may have been processed")
	}
}

func (s *dataPlane) takePosted(ctx context.Context, _ peer.From, p front.Posted) (struct{}, error) {
	ctx, cancel := context.WithTimeout(ctx, postedTimeout)
	defer cancel()
	return struct{}{}, s.front.DeliverForwarded(ctx, p)
}
