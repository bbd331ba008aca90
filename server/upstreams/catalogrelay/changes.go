// Package catalogrelay passes list changes and requests for a refresh from any node to the leader,
// which lists upstreams for the whole cluster.
package catalogrelay

import (
	"context"
	"log/slog"
	"time"

	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// opChanged notifies the leader, which lists upstreams, of a list change (docs/format/peer.md). A node
// that does not support it finds the change at its next listing.
var opChanged = peer.Op[change, struct{}](peerop.ListChanged)

// A change is a list change notification that any node received from an upstream during a call.
type change struct {
	Alias  string `cbor:"1,keyasint"`
	Method string `cbor:"2,keyasint"` // the notification's method
}

const (
	maxPendingChanges    = 256             // size of the send queue
	forwardChangeTimeout = 3 * time.Second // timeout per change
)

// A Node is the part of a raftnode.Node that this package uses.
type Node interface {
	peer.LeaderCaller
	Handle(op uint16, h peer.Handler)
}

// A Forwarder forwards list changes to the leader.
type Forwarder struct {
	node    Node
	log     *slog.Logger
	pending chan change
}

// NewForwarder returns a Forwarder, and passes the changes from other nodes to watchers.
func NewForwarder(node Node, watchers *catalog.Watchers, log *slog.Logger) *Forwarder {
	h := &Forwarder{node: node, log: log, pending: make(chan change, maxPendingChanges)}
	node.Handle(opChanged.ServedBy(func(_ context.Context, _ peer.From, c change) (struct{}, error) {
		watchers.ListChanged(c.Alias, c.Method)
		return struct{}{}, nil
	}))
	return h
}

// Enqueue queues a change without blocking. If the queue is full, the change is found by the
// periodic refresh.
func (h *Forwarder) Enqueue(alias, method string) {
	select {
	case h.pending <- change{alias, method}:
	default:
	}
}

// Run sends the queued changes until ctx is done.
func (h *Forwarder) Run(ctx context.Context) error {
	for {
		select {
		case c := <-h.pending:
			h.forward(ctx, c)
		case <-ctx.Done():
			return nil
		}
	}
}

func (h *Forwarder) forward(ctx context.Context, c change) {
	ctx, cancel := context.WithTimeout(ctx, forwardChangeTimeout)
	defer cancel()
	if _, err := opChanged.CallLeader(ctx, h.node, c); err != nil { // a new leader lists everything
		h.log.Debug("cannot notify the leader of a list change", "upstream", c.Alias, "err", err)
	}
}
