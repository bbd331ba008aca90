package server

import (
	"context"
	"log/slog"
	"time"

	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/catalog"
)

// opChanged notifies the leader, which lists upstreams, of a list change (docs/format/peer.md).
// Operation numbers are permanent. A node that does not support it finds the change at its next
// listing.
const opChanged = raftnode.FirstOp + 56

// A change is a list change notification that any node received from an upstream during a call.
type change struct {
	Alias  string `cbor:"1,keyasint"`
	Method string `cbor:"2,keyasint"` // the notification's method
}

const (
	maxPendingChanges    = 256             // size of the send queue
	forwardChangeTimeout = 3 * time.Second // timeout per change
)

// changeForwarder forwards list changes to the leader, which lists upstreams for the whole cluster.
type changeForwarder struct {
	node     clusterNode
	watchers *catalog.Watchers
	log      *slog.Logger
	pending  chan change
}

func newChangeForwarder(node clusterNode, watchers *catalog.Watchers, log *slog.Logger) *changeForwarder {
	h := &changeForwarder{node: node, watchers: watchers, log: log, pending: make(chan change, maxPendingChanges)}
	node.Handle(opChanged, peer.HandlerOf(func(_ context.Context, _ peer.From, c change) (struct{}, error) {
		watchers.ListChanged(c.Alias, c.Method)
		return struct{}{}, nil
	}))
	return h
}

// enqueue queues a change without blocking. If the queue is full, the change is found by the
// periodic refresh.
func (h *changeForwarder) enqueue(alias, method string) {
	select {
	case h.pending <- change{alias, method}:
	default:
	}
}

func (h *changeForwarder) run(ctx context.Context) error {
	for {
		select {
		case c := <-h.pending:
			h.forward(ctx, c)
		case <-ctx.Done():
			return nil
		}
	}
}

func (h *changeForwarder) forward(ctx context.Context, c change) {
	ctx, cancel := context.WithTimeout(ctx, forwardChangeTimeout)
	defer cancel()
	leader, _, ok := h.node.Leader()
	switch {
	case !ok:
		return // a new leader lists everything
	case leader == h.node.Status().Node:
		h.watchers.ListChanged(c.Alias, c.Method)
	default:
		if _, err := peer.Ask[struct{}](ctx, h.node.Call, leader, opChanged, c); err != nil {
			h.log.Debug("cannot notify the leader of a list change", "upstream", c.Alias, "err", err)
		}
	}
}
