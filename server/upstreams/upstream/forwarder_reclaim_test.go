package upstream

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/capacity"
)

// An abandonedCall is the owner of a call whose client has left.
type abandonedCall struct{ ended bool }

func (*abandonedCall) State() capacity.State { return capacity.Abandoned }

func (c *abandonedCall) Reclaim(capacity.Limit) bool {
	c.ended = true
	return true
}

// linkedPeers reaches the node n3. Every other node hangs.
type linkedPeers struct{ n3 handlerMap }

func (linkedPeers) Handle(uint16, peer.Handler) {}

func (p linkedPeers) Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error) {
	if node != "n3" {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return p.n3[op](ctx, peer.From{Node: "n1"}, body)
}

func TestFullPoolReclaimsACallThatAnotherNodeHasForwarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		handlers := make(handlerMap)
		n3 := NewTest(TestConfig{Children: TestChildren{Self: "n3", Peers: handlers}})
		n1 := NewTest(TestConfig{Children: TestChildren{Self: "n1", Peers: linkedPeers{n3: handlers}, Others: func() []string { return []string{"n2", "n3"} }}})
		call := new(abandonedCall)
		n3.forwarder.calls.TryAcquire(&capacity.Hold{Owner: call}, capacity.Holder{User: capacity.User{Subject: "ann"}, Upstream: "files"}, 1)
		for _, alias := range []string{"wiki", "files"} {
			got := n1.forwarder.reclaim(t.Context(), capacity.Holder{User: capacity.User{Subject: "bob"}, Upstream: alias})
			if want := alias == "files"; got != want || call.ended != want {
				t.Errorf("at %s: got %v, and the call has ended: %v", alias, got, call.ended)
			}
		}
	})
}
