package e2e

import (
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
)

func startLoad(c *clustertest.Cluster) *fixture.Load { return fixture.StartLoadFor(c, 0) }

func TestKilledNodesLoseAndRepeatNothing(t *testing.T) {
	c := clustertest.Start(t, 3)
	l := startLoad(c)
	l.Progress(50)
	for round := range 6 {
		i := c.Leader()
		if round%2 == 1 {
			i = (i + 1) % 3 // a follower
		}
		c.Nodes[i].Kill()
		l.Progress(100)
		c.Start(i)
		c.Ready(i)
	}
	l.Stop()
	c.SameDigest(0, 1, 2)
}
