// Package challenges broadcasts scope challenges to all nodes. A client's next request can reach any
// node, which would otherwise challenge it again.
package challenges

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// opChallenged notifies a node that another node has challenged a client for more scopes
// (docs/format/peer.md). A node that does not support it may challenge the client again.
var opChallenged = peer.Op[auth.Challenged, struct{}](peerop.Challenged)

const (
	maxUnshared = 256         // size of the send queue
	shareLimit  = time.Second // timeout per challenge; by then the client has retried
)

// A Node is the part of a raftnode.Node that this package uses.
type Node interface {
	Status() raftnode.Status
	Handle(op uint16, h peer.Handler)
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
}

// A Broadcaster sends the challenges of this node to the other nodes.
type Broadcaster struct {
	node     Node
	log      *slog.Logger
	unshared chan auth.Challenged
}

// New returns a Broadcaster, and passes the challenges of other nodes to note.
func New(node Node, note func(auth.Challenged), log *slog.Logger) *Broadcaster {
	c := &Broadcaster{node: node, log: log, unshared: make(chan auth.Challenged, maxUnshared)}
	node.Handle(opChallenged.ServedBy(func(_ context.Context, _ peer.From, who auth.Challenged) (struct{}, error) {
		note(who)
		return struct{}{}, nil
	}))
	return c
}

// Share queues a challenge for broadcast, or drops it if the queue is full.
func (c *Broadcaster) Share(who auth.Challenged) {
	select {
	case c.unshared <- who:
	default:
	}
}

// Run sends the queued challenges until ctx is done.
func (c *Broadcaster) Run(ctx context.Context) error {
	for {
		select {
		case who := <-c.unshared:
			c.broadcast(ctx, who)
		case <-ctx.Done():
			return nil
		}
	}
}

// broadcast sends a challenge to all other nodes concurrently.
func (c *Broadcaster) broadcast(ctx context.Context, who auth.Challenged) {
	ctx, cancel := context.WithTimeout(ctx, shareLimit)
	defer cancel()
	var all sync.WaitGroup
	defer all.Wait()
	self := c.node.Status()
	for _, node := range slices.Concat(self.Voters, self.Replicas) {
		if node == self.Node {
			continue
		}
		all.Go(func() {
			if _, err := opChallenged.Call(ctx, c.node, node, who); err != nil {
				c.log.Debug("cannot notify a node of a scope challenge", "node", node, "err", err)
			}
		})
	}
}
