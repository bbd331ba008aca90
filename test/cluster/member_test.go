package cluster

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

func TestWipedNodeComesBackAsANewOne(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 3)
		c.Register("search", "http://10.0.0.5/mcp")
		before := c.Member("n3", "a voter", func(m adminapi.Member) bool { return m.Voter })
		c.Nodes[2].Kill()
		c.Wipe(2)
		c.Register("while-away", "x")
		c.Start(2)
		c.Member("n3", "a voter on another disk", func(m adminapi.Member) bool { return m.Voter && m.Disk != before.Disk })
		if got := c.Location(2, "search"); got != "http://10.0.0.5/mcp" {
			t.Errorf("the node that came back says %q", got)
		}
		if got := c.Location(2, "while-away"); got != "x" {
			t.Errorf("the node that came back says %q of what was written while it was away", got)
		}
		c.SameDigest(0, 1, 2)
		client := c.Client()
		list, _, err := client.Members(t.Context(), &adminapi.MembersRequest{})
		if err != nil || len(list.Items) != 3 {
			t.Errorf("members are %+v, %v, want n1, n2 and n3 once each", list.Items, err)
		}
	})
}

func TestTwoNodesOfOneNameAreToldApart(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 3)
		twin := c.NewNode("n2")
		twin.Dir = filepath.Join(c.Dir, "twin")
		c.Configure(twin, 3, 0)
		c.Launch(twin)
		twin.Says("node n2 is already ") // connected, or running: the port refuses it, or else the leader
		c.Register("search", "x")
		c.SameDigest(0, 1, 2)
		list, _, err := c.Client().Members(t.Context(), &adminapi.MembersRequest{})
		if err != nil || len(list.Items) != 3 {
			t.Errorf("members are %+v, %v, want three", list.Items, err)
		}
		for _, m := range list.Items {
			if m.PeerAddr == twin.Peer {
				t.Errorf("the twin became a member: %+v", m)
			}
		}
	})
}

func TestAnotherClusterOfTheSameNameIsRefused(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 1)
		other := clustertest.New(t, c.Name, 3)
		other.CA = c.CA // the same certificates too: only the id tells the two apart
		other.WriteFile("ca.crt", string(c.CA.Pair().Cert))
		for i, n := range other.Nodes {
			other.Configure(n, 3, 0)
			other.Start(i)
		}
		other.Register("search", "other")
		other.Ready(2)
		for _, n := range other.Nodes {
			n.Stop()
		}

		// A node of the other cluster now looks for ours.
		lost := other.Nodes[2]
		other.Nodes = c.Nodes
		other.Configure(lost, 0, 0)
		other.Launch(lost)
		c.Nodes[0].Says("reason=cluster_id", "two clusters have the same name")
		c.Register("search", "ours")
		if got := c.Location(0, "search"); got != "ours" {
			t.Errorf("our cluster says %q", got)
		}
		list, _, err := c.Client().Members(t.Context(), &adminapi.MembersRequest{})
		if err != nil || len(list.Items) != 1 {
			t.Errorf("members are %+v, %v, want n1 alone", list.Items, err)
		}
	})
}

func TestExpiredCertificateIsRefusedByName(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 3)
		c.Nodes[2].Stop()
		c.Configure(c.Nodes[2], 3, time.Nanosecond)
		c.Start(2)
		if code := c.Nodes[2].Wait(); code == 0 {
			t.Error("a node started with an expired certificate")
		}
		c.Nodes[2].Says("node.crt is valid from", "mcpraft cluster cert issue")

		// A new one is all that it takes.
		c.Configure(c.Nodes[2], 3, 0)
		c.Restart(2)
		c.Ready(2)
		c.SameDigest(0, 1, 2)
	})
}
