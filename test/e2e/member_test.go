package e2e

import (
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

func TestDataOfAnotherClusterIsRefused(t *testing.T) {
	t.Parallel()
	red := clustertest.New(t, "red", 1)
	red.Start(0)
	red.Leader()
	red.Nodes[0].Stop()

	blue := clustertest.New(t, "blue", 1)
	clustertest.MoveFile(t, red.Nodes[0].DataDir(), blue.Nodes[0].DataDir())
	blue.Start(0)
	if code := blue.Nodes[0].Wait(); code == 0 {
		t.Error("a node started on the data of another cluster")
	}
	blue.Nodes[0].Says(`belongs to cluster "red"`, `"blue"`)
}
