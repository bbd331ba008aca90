package peers

import (
	"fmt"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// TestAnOfficialServersStandbyTakesOver kills the node that runs a stdio server with
// a standby: the standby's process answers, not one that was started for it, and a
// third node has the next standby.
func TestAnOfficialServersStandbyTakesOver(t *testing.T) {
	t.Parallel()
	c, files := clustertest.New(t, "e2e", 3), t.TempDir()
	writeOfficialCommands(c, files)
	c.StartAll()
	c.AddCommand("memory", "--recovery", "takeover", "--health-interval", "1s")
	owner, standby := ownerAndStandby(c, "memory")
	if owner.Node == standby.Node {
		t.Fatalf("owner %+v and standby %+v are on one node", owner, standby)
	}
	b := fakes.StartBalancer(t, "", c.MCPAddrs()...)
	client := goclient.Connect(t, "takeover", b.URL+"/servers/memory/mcp", c.Token, "2025-11-25")
	var want []string
	remember := func(name string) bool {
		entity := map[string]any{"name": name, "entityType": "event", "observations": []string{"seen"}}
		if _, err := client.Call(t.Context(), "create_entities", map[string]any{"entities": []any{entity}}); err != nil {
			t.Logf("%s: %v", name, err)
			return false
		}
		want = append(want, name+": seen")
		return true
	}
	if !remember("before") {
		t.Fatal("the first call is not answered")
	}
	for _, n := range c.Nodes { // an election could take longer than the lease of the standby's node
		if n.ID != owner.Node && n.ID != standby.Node {
			if out, talk, code := c.Run("cluster", "leader", "transfer", "--to", n.ID); code != 0 {
				t.Fatalf("moving leadership: %d\n%s%s", code, out, talk)
			}
		}
	}
	c.Nodes[c.Index(owner.Node)].KillNow()
	for n := 1; !remember(fmt.Sprintf("after-%d", n)); n++ { // the first may have been on its way
		if n == 3 {
			t.Fatal("no call is answered")
		}
	}
	now, next := ownerAndStandby(c, "memory")
	if now.PID != standby.PID || now.Node != standby.Node {
		t.Errorf("process %d on %s answers, the standby was %d on %s", now.PID, now.Node, standby.PID, standby.Node)
	}
	if next.Node == owner.Node || next.Node == now.Node {
		t.Errorf("the next standby is on %s", next.Node)
	}
	slices.Sort(want)
	if got := graph(t, client, "read_graph"); !slices.Equal(got, want) {
		t.Errorf("the graph has %q, want %q", got, want)
	}
}

// ownerAndStandby are the process of an upstream and its standby, once both can be used.
func ownerAndStandby(c *clustertest.Cluster, alias string) (owner, standby adminapi.Process) {
	c.T.Helper()
	var u adminapi.Upstream
	clustertest.Eventually(c.T, "a process of "+alias+" and its standby", func() bool {
		c.RunJSON(&u, "upstreams", "show", alias)
		owner, standby = adminapi.Process{}, adminapi.Process{}
		for _, p := range u.Processes {
			if p.Standby {
				standby = p
			} else {
				owner = p
			}
		}
		heard := 0
		for _, h := range u.Health {
			if h.Heard != 0 && !h.Failing {
				heard++
			}
		}
		return owner.PID != 0 && standby.Ready && heard >= 2
	})
	return owner, standby
}
