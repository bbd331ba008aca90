package e2e

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// debug makes a bundle, and gives the nodes that it has files of, with what the command says is missing.
func (c *Cluster) debug() (nodes []string, missing string) {
	c.t.Helper()
	var told struct {
		File           string
		Nodes, Missing []string
	}
	c.RunJSON(&told, "debug", filepath.Join(c.t.TempDir(), "all.tar.gz"))
	listed, err := exec.CommandContext(c.t.Context(), "tar", "-tzf", told.File).CombinedOutput()
	if err != nil {
		c.t.Fatalf("%v\n%s", err, listed)
	}
	for _, node := range told.Nodes {
		if !strings.Contains(string(listed), "/nodes/"+node+"/status.json") {
			c.t.Errorf("the bundle has nothing of %s:\n%s", node, listed)
		}
	}
	return told.Nodes, strings.Join(told.Missing, "\n")
}

// TestTheLastNodeStillTells: logs, top and debug are wanted most when there is no quorum. One node is dead, one hangs.
func TestTheLastNodeStillTells(t *testing.T) {
	t.Parallel()
	c := StartCluster(t, 3)
	if log := c.must("logs", "n2", "--addr", c.nodes[2].admin); !strings.Contains(log, c.nodes[1].admin) {
		t.Errorf("the log of n2, asked of n3, does not say where n2 listens:\n%s", log)
	}
	if nodes, missing := c.debug(); len(nodes) != 3 || strings.Contains(missing, "nodes/") {
		t.Errorf("all is well, and the bundle has %v; missing:\n%s", nodes, missing)
	}

	c.nodes[0].Kill()
	sendSignal(t, c.nodes[1].Process, syscall.SIGSTOP)
	defer c.nodes[1].Kill()
	if nodes, missing := c.debug(); !slices.Equal(nodes, []string{"n3"}) || !strings.Contains(missing, "node n1: ") || !strings.Contains(missing, "node n2: ") || strings.Contains(missing, "nodes/n3") {
		t.Errorf("the bundle has %v; missing:\n%s", nodes, missing)
	}
	eventually(t, "top shows the node that is left", func() bool {
		top, _, _ := c.Run("top", "--once", "--addr", c.nodes[2].admin)
		return strings.HasPrefix(top, "no leader, 0 of 3 nodes ready") && strings.Contains(top, "n1 is unreachable") && strings.Contains(top, " % ")
	})
	if _, talk, code := c.Run("logs", "n1", "--addr", c.nodes[2].admin); code == 0 || !strings.Contains(talk, "n1") {
		t.Errorf("the log of a dead node: %d\n%s", code, talk)
	}
}
