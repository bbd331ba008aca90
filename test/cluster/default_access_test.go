package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// omitAccessSection removes the access mode that the harness states from every node's file.
func omitAccessSection(c *clustertest.Cluster) {
	c.T.Helper()
	for _, n := range c.Nodes {
		file := filepath.Join(n.Dir, "node.yaml")
		text, err := os.ReadFile(file)
		if err == nil {
			err = os.WriteFile(file, []byte(strings.Replace(string(text), "access: {mode: open}\n", "", 1)), 0o600)
		}
		if err != nil {
			c.T.Fatal(err)
		}
	}
}

func TestANewClusterEnforcesItsRoles(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.New(t, "e2e", 1)
		omitAccessSection(c)
		c.StartAll()
		c.Says(0, "auth mode", "enforce: ")
	})
}

func TestAnOpenClusterStaysOpenAfterARestartAndARestore(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.New(t, "e2e", 1)
		c.EnableArchive()
		c.StartAll()
		c.AwaitBackup()
		c.Must("pitr", "label", "point")

		omitAccessSection(c)
		c.Nodes[0].Kill()
		c.StartAll()
		c.Says(0, "auth mode", "open: ")
		c.RestoreWithPlan("point", true)
		c.Says(0, "auth mode", "open: ")
	})
}
