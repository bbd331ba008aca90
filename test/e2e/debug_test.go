package e2e

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// debugBundle makes a bundle, and gives the nodes that it has files of, with what the command says is missing.
func debugBundle(c *clustertest.Cluster) (nodes []string, missing string) {
	c.T.Helper()
	var told struct {
		File           string
		Nodes, Missing []string
	}
	c.RunJSON(&told, "debug", filepath.Join(c.T.TempDir(), "all.tar.gz"))
	listed, err := exec.CommandContext(c.T.Context(), "tar", "-tzf", told.File).CombinedOutput()
	if err != nil {
		c.T.Fatalf("%v\n%s", err, listed)
	}
	for _, node := range told.Nodes {
		if !strings.Contains(string(listed), "/nodes/"+node+"/status.json") {
			c.T.Errorf("the bundle has nothing of %s:\n%s", node, listed)
		}
	}
	return told.Nodes, strings.Join(told.Missing, "\n")
}

// TestTheLastNodeStillTells: logs, top and debug are wanted most when there is no quorum. One node is dead, one hangs.
func TestTheLastNodeStillTells(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, 3)
	if log := c.Must("logs", "n2", "--addr", c.Nodes[2].Admin); !strings.Contains(log, c.Nodes[1].Admin) {
		t.Errorf("the log of n2, asked of n3, does not say where n2 listens:\n%s", log)
	}
	if nodes, missing := debugBundle(c); len(nodes) != 3 || strings.Contains(missing, "nodes/") {
		t.Errorf("all is well, and the bundle has %v; missing:\n%s", nodes, missing)
	}

	c.Nodes[0].Kill()
	c.Nodes[1].Signal(syscall.SIGSTOP)
	defer c.Nodes[1].KillNow()
	if nodes, missing := debugBundle(c); !slices.Equal(nodes, []string{"n3"}) || !strings.Contains(missing, "node n1: ") || !strings.Contains(missing, "node n2: ") || strings.Contains(missing, "nodes/n3") {
		t.Errorf("the bundle has %v; missing:\n%s", nodes, missing)
	}
	clustertest.Eventually(t, "top shows the node that is left", func() bool {
		top, _, _ := c.Run("top", "--once", "--addr", c.Nodes[2].Admin)
		return strings.HasPrefix(top, "no leader, 0 of 3 nodes ready") && strings.Contains(top, "n1 is unreachable") && strings.Contains(top, " % ")
	})
	if _, talk, code := c.Run("logs", "n1", "--addr", c.Nodes[2].Admin); code == 0 || !strings.Contains(talk, "n1") {
		t.Errorf("the log of a dead node: %d\n%s", code, talk)
	}
}
