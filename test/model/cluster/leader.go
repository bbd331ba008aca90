package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// LeaderTask registers a leader task. Call it from the build function of Start.
func (n *Node) LeaderTask(_ string, run func(context.Context, raftnode.Term) error) {
	n.leaderTasks = append(n.leaderTasks, run)
}

// Lead makes n the leader, and runs its leader tasks in wg until ctx is done.
func (n *Node) Lead(ctx context.Context, term raftnode.Term, wg *sync.WaitGroup) {
	n.c.Change(func() { n.c.leader, n.c.elected = n.Name, time.Now() })
	for _, run := range n.leaderTasks {
		wg.Go(func() { _ = run(ctx, term) })
	}
}

// Leader returns the node that called Lead last.
func (n *Node) Leader() (name, addr string, ok bool) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	return n.c.leader, "", n.c.leader != ""
}

// CallLeader calls the node that Leader returns.
func (n *Node) CallLeader(ctx context.Context, op uint16, body []byte) ([]byte, error) {
	switch leader, _, ok := n.Leader(); {
	case !ok:
		return nil, fault.New(fault.NoLeader, "no leader is known")
	case leader == n.Name:
		return n.handlers[op](ctx, peer.From{Node: n.Name, Process: n.Status().Process}, body)
	default:
		return n.Call(ctx, leader, op, body)
	}
}

// LeaderChanged returns the time of the last call of Lead.
func (n *Node) LeaderChanged() time.Time {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	return n.c.elected
}
