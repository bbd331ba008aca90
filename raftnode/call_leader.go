package raftnode

import (
	"context"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// CallLeader invokes an operation on the current leader, which can be this node. It gives up as soon
// as another node leads, because a frozen or partitioned leader never responds.
//
// It returns NoLeader if no leader is known or the leader has changed, and otherwise the errors of
// [Node.Call]. The former leader may have run the operation, so it must be safe to repeat.
func (n *Node) CallLeader(ctx context.Context, op uint16, body []byte) ([]byte, error) {
	leader, ok := n.leaderName()
	if !ok {
		return nil, n.notLeading()
	}
	leading, stop := n.whileLeading(ctx, leader)
	defer stop()
	var (
		answer []byte
		err    error
	)
	if leader == n.cfg.Node {
		answer, err = n.port.CallSelf(leading, op, body)
	} else {
		answer, err = n.Call(leading, leader, op, body)
	}
	if err != nil && leading.Err() != nil && ctx.Err() == nil {
		return nil, fault.New(fault.NoLeader, "node %s is no longer the leader", leader).After(retryNoLeader)
	}
	return answer, err
}

// whileLeading returns a child of ctx that is canceled when a node other than leader is known to
// lead. The caller must call stop.
func (n *Node) whileLeading(ctx context.Context, leader string) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	if !n.futures.spawn(func() {
		defer close(done)
		for {
			moved := n.moved.wait()
			if now, ok := n.leaderName(); ok && now != leader {
				cancel()
			}
			select {
			case <-moved:
			case <-ctx.Done():
				return
			}
		}
	}) {
		close(done)
	}
	return ctx, func() { cancel(); <-done }
}
