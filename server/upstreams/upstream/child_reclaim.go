package upstream

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/peerproto"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

// reclaimProcess stops the process of alias that has been idle longest in the cluster, and reports whether there
// was one. It considers only the processes of users without a session or a call.
func (r *forwarder) reclaimProcess(ctx context.Context, alias string) bool {
	self := r.ups.hosting.self
	nodes := append([]string{self}, r.ups.sessions.OtherNodes()...)
	ask := func(node string, stop bool, timeout time.Duration) (a peerproto.IdleResponse) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if q := (&peerproto.IdleRequest{Alias: alias, Stop: stop}); node == self {
			a, _ = r.serveIdle(ctx, peer.From{}, q)
		} else {
			a, _ = peerproto.OpIdle.Call(ctx, r.endpoint, node, q) // a node that does not respond offers nothing
		}
		return a
	}
	idle := make(map[string]int64)
	for _, node := range nodes {
		if a := ask(node, false, 2*reclaimTimeout); a.Found { // the node can itself wait a second for a hung node
			idle[node] = a.Millis
		}
	}
	longestFirst := slices.SortedFunc(maps.Keys(idle), func(a, b string) int { return cmp.Compare(idle[b], idle[a]) })
	return slices.ContainsFunc(longestFirst, func(node string) bool { return ask(node, true, 2*releaseTimeout).Found })
}

func (r *forwarder) serveIdle(ctx context.Context, _ peer.From, q *peerproto.IdleRequest) (none peerproto.IdleResponse, _ error) {
	up, err := r.ups.find(q.Alias)
	if err != nil {
		return none, err
	}
	for _, p := range up.idleProcesses() {
		if r.ups.hosting.present(ctx, p.key.principal) || q.Stop && !p.child.DrainIfIdle(p.idle) {
			continue
		}
		if q.Stop {
			p.child.Slot.Log.Say("mcpraft: stopping, because the process is idle and the pool is full; the next request starts it")
			r.ups.children.stopAndRelease(ctx, up.claimName(p.key))
		}
		return peerproto.IdleResponse{Found: true, Millis: p.idle.Milliseconds()}, nil
	}
	return none, nil
}

type idleProcess struct {
	key   sessionKey
	child *stdio.Child
	idle  time.Duration
}

// idleProcesses returns this node's per-user processes without a call or a listener, longest idle first.
func (up *upstream) idleProcesses() (list []idleProcess) {
	up.mu.Lock()
	defer up.mu.Unlock()
	for k, s := range up.sessions {
		s.mu.Lock()
		if k.mode == modePerPrincipal && k.principal != record.Catalog && s.users == 0 && s.state != nil {
			if l := s.state.channel.childLink(); l != nil && !l.child.IsDraining() {
				list = append(list, idleProcess{k, l.child, l.child.Idle()})
			}
		}
		s.mu.Unlock()
	}
	slices.SortFunc(list, func(a, b idleProcess) int { return cmp.Compare(b.idle, a.idle) })
	return list
}
