package upstream

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
)

// A session that is a network connection cannot be resumed by another node. One node, the holder,
// therefore owns all connections to such an upstream under a single claim. Other nodes forward
// their operations to the holder, as they do for a process; see route.
//
// Unlike a process, a connection does not need the node's lease. A duplicate connection is harmless
// to the server, so the holder keeps serving while the cluster has no leader. When the claim moves,
// the old holder finishes its running calls and closes its connections, and the new holder opens
// new sessions.

// connectionBased reports whether each upstream session is a network connection.
func (up *upstream) connectionBased() bool {
	if !up.detectsSSE {
		return up.connections
	}
	if e := up.era.Load(); e != nil {
		return e.connectionBased
	}
	return up.foundSSE.Load()
}

// needsHolder reports whether operations must go to the node that holds a claim. That applies to
// stdio upstreams, and to dialed upstreams outside a trial.
func (up *upstream) needsHolder() bool {
	return up.processes || up.connectionBased() && up.ups.hosting.claims != nil
}

// heldElsewhere reports whether the upstream's connections need a holder and this node is not the
// holder.
func (up *upstream) heldElsewhere() bool {
	return !up.processes && up.needsHolder() && up.checkHeld(sessionKey{}) != nil
}

// holdsConnections reports whether the local replica assigns the claim on the connections to this
// node.
func (up *upstream) holdsConnections() bool {
	claim, err := up.ups.hosting.claims.Known(up.connectionsClaim)
	return err == nil && claim.Node == up.ups.hosting.self
}

// disconnect drops the upstream's sessions and makes its listeners reconnect. Running calls are
// allowed to finish.
func (up *upstream) disconnect() {
	up.mu.Lock()
	sessions := up.sessions
	up.sessions = make(map[sessionKey]*session)
	up.mu.Unlock()
	if len(sessions) == 0 {
		return
	}
	for _, s := range sessions {
		s.drop()
	}
	up.reconnectListeners()
}

// disconnectLost closes the connections of upstreams that this node no longer holds.
func (cs *childManager) disconnectLost() {
	for _, up := range cs.ups.all() {
		if up.heldElsewhere() {
			for _, each := range append(up.allUsers(), up) {
				each.disconnect()
			}
		}
	}
}

// reconcileConnections releases the claim on the connections of an upstream that is no longer
// dialed. It retains a recent claim for a while, because another node may have detected HTTP+SSE
// before this node.
func (cs *childManager) reconcileConnections(ctx context.Context, alias string, claim record.Claim) {
	up, err := cs.ups.find(alias)
	gone := fault.Of(err) == fault.NotFound || fault.Of(err) == fault.Unavailable
	if gone || err == nil && !up.connectionBased() && (up.processes || time.Since(claim.Acquired.Time()) > unusedClaimTimeout) {
		cs.release(ctx, claim)
	}
}

// handOffConnections moves the claim to another node immediately. It then waits until this node has
// no running calls, or the context named calls ends.
func (cs *childManager) handOffConnections(ctx, calls context.Context, alias string, claim record.Claim) {
	if cs.ups.hosting.claims.Move(ctx, claim.Name, claim.Token, "") != nil {
		defer cs.release(ctx, claim)
	}
	up := cs.ups.cached(alias)
	for up != nil && up.limiter.inUse()+int(up.limiter.yielded.Load())+cs.ups.openCalls.count(alias) > 0 && wait.Sleep(calls, handOffPollInterval) == nil {
	}
}
