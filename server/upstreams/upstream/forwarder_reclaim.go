package upstream

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/peerproto"
)

// reclaimTimeout is how long a call at a full pool waits for one node to reclaim a slot.
const reclaimTimeout = time.Second

// reclaim cancels one forwarded call without a client at the upstream of who, and reports whether there was one.
// The node with the pool cannot do that, because only the node of a call knows whether its client has left.
func (r *forwarder) reclaim(ctx context.Context, who capacity.Holder) bool {
	if r.calls.ReclaimAt(who, capacity.PoolSlots) {
		return true
	}
	q := &peerproto.ReclaimRequest{Alias: who.Upstream, User: record.Principal(who.User)}
	for _, node := range r.ups.sessions.OtherNodes() { // one at a time, so that only one call ends
		asking, cancel := context.WithTimeout(ctx, reclaimTimeout)
		a, err := peerproto.OpReclaim.Call(asking, r.endpoint, node, q)
		if cancel(); err == nil && a.Reclaimed {
			return true
		}
	}
	return false
}

func (r *forwarder) serveReclaim(_ context.Context, _ peer.From, q *peerproto.ReclaimRequest) (peerproto.ReclaimResponse, error) {
	return peerproto.ReclaimResponse{Reclaimed: r.calls.ReclaimAt(capacity.Holder{User: capacity.User(q.User), Upstream: q.Alias}, capacity.PoolSlots)}, nil
}
