package cluster

import (
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// TestAHolderThatIsStoppedAnswersItsCallsAndHandsOver has a call of another node run while the holder is stopped in
// order.
func TestAHolderThatIsStoppedAnswersItsCallsAndHandsOver(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.New(t, "e2e", 3)
		c.Settings = []string{"shutdown.drain=30s"}
		s := fakes.StartConnected(c, "tcp", "")
		c.StartAll()
		if out, talk, code := c.Run("upstreams", "add", s.Alias, s.URL, "--wait", "1m"); code != 0 {
			t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
		}
		holder := c.Holder(s.Alias)
		v := fixture.Visit(c, s, (holder+1)%len(c.Nodes), goclient.LegacyEra)
		answered := make(chan error, 1)
		go func() {
			_, err := v.Call(t.Context(), "slow", map[string]any{"steps": 20, "delay_ms": 100})
			answered <- err
		}()
		clustertest.Eventually(t, "the slow call runs", func() bool { return v.Steps.Load() > 0 })
		c.Nodes[holder].Stop()
		if err := <-answered; err != nil {
			t.Errorf("the call that ran: %v", err)
		}
		v.DoAll(t)
		if c.Holder(s.Alias) == holder {
			t.Error("the node that was stopped is still the holder")
		}
	})
}
