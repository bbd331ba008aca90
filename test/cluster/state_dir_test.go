package cluster

import (
	"math/rand/v2"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/fixture"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// TestStateDirectoryNeverGoesBack delivers each version to the nodes in random order. In each
// round, the node that does not have the applied version becomes the leader.
func TestStateDirectoryNeverGoesBack(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		fixture.ForEachSeed(t, 1, func(t *testing.T, rng *rand.Rand) {
			c, want := fixture.StartStateCluster(t, 3), []int{1}
			const newest = 5
			killAt := 2 + rng.IntN(newest-1)
			for version := 2; version <= newest; version++ {
				order := rng.Perm(3)
				c.Deliver(order[0], version)
				c.Lead(rng.IntN(3))
				c.Deliver(order[1], version)
				if version == killAt {
					leader := c.Leader()
					c.Restart(leader)
					c.Ready(leader)
				}
				c.Lead(order[rng.IntN(2)])
				c.AwaitLimit("version", uint64(version))
				c.AwaitLimit("fixed", 100) // a new version reverts the drift of the previous round

				c.Lead(order[2])
				c.ForceDrift(order[2]) // the alarm shows that the outdated leader polls its directory
				want = append(want, version)
				c.CheckVersions(want...)
				if rng.IntN(2) == 0 { // otherwise, the node skips this version
					c.Deliver(order[2], version)
				}
			}
			c.SameDigest(0, 1, 2)
			c.CheckVersions(want...)
			for _, e := range fixture.ConfigChanges(c.Cluster) {
				if e.Details.Plan != "" && e.User != "file:state" {
					t.Errorf("the user of audit event %s is %s, want file:state", e.ID, e.User)
				}
			}
		})
	})
}
