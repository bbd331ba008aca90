package raftnode

import (
	"context"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

func TestACallToTheLeaderEndsWhenAnotherNodeLeads(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		const opName, opHang = peer.Op[struct{}, string](9000), peer.Op[struct{}, string](9001)
		leader, follower := c.leader(), c.follower()
		leader.node.Handle(opName.ServedBy(func(_ context.Context, from peer.From, _ struct{}) (string, error) { return from.Node, nil }))
		leader.node.Handle(opHang.ServedBy(func(ctx context.Context, _ peer.From, _ struct{}) (string, error) {
			leader.cut()
			<-ctx.Done()
			return "", ctx.Err()
		}))
		defer leader.heal()
		for _, h := range []*host{leader, follower} {
			if from, err := opName.CallLeader(t.Context(), h.node, struct{}{}); err != nil || from != h.name {
				t.Fatalf("the leader received a call of %s from %q: %v", h.name, from, err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second) // the lease of a process
		defer cancel()
		if _, err := opHang.CallLeader(ctx, follower.node, struct{}{}); fault.Of(err) != fault.NoLeader {
			t.Errorf("got %v, want NoLeader", err)
		}
	})
}
