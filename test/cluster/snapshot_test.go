package cluster

import (
	"fmt"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// A node that was away while the log was cut cannot be caught up entry by entry:
// it is sent the state.
func TestNodeThatWasAwayComesBackBySnapshot(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.New(t, "e2e", 3)
		c.Settings = []string{"storage.snapshot_entries=64", "storage.trailing_logs=64"}
		c.StartAll()
		c.Register("before", "x")
		c.Ready(2)
		c.Nodes[2].Kill()
		writeUntilCut(c, 0, 1)
		c.Start(2)
		c.Ready(2)
		if got := c.Location(2, "before"); got != "x" {
			t.Errorf("the node that came back says %q", got)
		}
		c.SameDigest(0, 1, 2)
		c.Nodes[2].Says("installed a snapshot")
	})
}

// writeUntilCut writes until the logs of the nodes begin behind what is in them
// now.
func writeUntilCut(c *clustertest.Cluster, nodes ...int) {
	c.T.Helper()
	var now uint64
	for _, i := range nodes {
		now = max(now, c.Status(i).LastLog)
	}
	round := 0
	clustertest.Eventually(c.T, "the logs are cut", func() bool {
		writeSome(c, fmt.Sprint("filler-", round))
		round++
		for _, i := range nodes {
			if c.Status(i).FirstLog <= now {
				return false
			}
		}
		return true
	})
}

// writeSome registers a hundred names, some at once.
func writeSome(c *clustertest.Cluster, prefix string) {
	client := c.Client()
	var wg sync.WaitGroup
	for w := range 4 {
		wg.Go(func() {
			for i := range 25 {
				r := &adminapi.RegisterRequest{Type: "tool", Key: fmt.Sprint(prefix, "-", w, "-", i)}
				if _, _, err := client.Register(c.T.Context(), r); err != nil && !clustertest.Retryable(err) {
					c.T.Errorf("filling the log: %v", err)
				}
			}
		})
	}
	wg.Wait()
}
