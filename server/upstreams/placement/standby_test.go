package placement_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/placement"
)

const standby = "standby/mem/0"

func TestTheStandbysNodeIsGivenTheChild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "n1", "n2", "n3")
		u := record.Upstream{Alias: "mem", Transport: record.TransportStdio, Command: "files", Recovery: record.RecoverTakeover}
		if o := c.append(0, &fsm.PutUpstream{Upstream: u}); o.Kind != 0 {
			t.Fatal(o.Err())
		}
		settle()
		claim, err := c.nodes[0].find(child, 1)
		if err != nil {
			t.Fatal(err)
		}
		settle()
		second := c.holders(standby)
		if len(second) != 1 || second[0] == claim.Node {
			t.Fatalf("the child is on %s, standbys on %v", claim.Node, second)
		}
		owner := c.node(claim.Node)
		others := slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n == owner })
		if owner == c.leader {
			c.lead(others[0])
		}
		owner.sever(true)
		time.Sleep(3 * placement.Lease)
		if got := c.holders(child); !slices.Equal(got, second) {
			t.Fatalf("the child went to %v, the standby was on %v", got, second)
		}
		// The node gives up the standby's claim once it has taken over; then the third
		// is given one.
		heir := c.node(second[0])
		token, _ := heir.Held(standby)
		if err := heir.Release(t.Context(), standby, token); err != nil {
			t.Fatal(err)
		}
		settle()
		if got := c.holders(standby); len(got) != 1 || got[0] == heir.name || got[0] == owner.name {
			t.Errorf("standbys on %v, the child on %s", got, heir.name)
		}
		own, err := heir.Own()
		if err != nil || len(own) != 1 || own[0].Name != child {
			t.Errorf("%s has %+v, %v", heir.name, own, err)
		}
	})
}

func TestAStandbyIsOnlyWhereItIsWantedAndOnALivingNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "n1", "n2", "n3")
		c.newUpstream()
		settle()
		claim, err := c.nodes[0].find(child, 1)
		if err != nil {
			t.Fatal(err)
		}
		settle()
		if got := c.holders(standby); len(got) != 0 {
			t.Errorf("nobody wants it, and %v has it", got)
		}
		u := record.Upstream{Alias: "mem", Transport: record.TransportStdio, Command: "files", Recovery: record.RecoverTakeover}
		revision := uint64(0)
		view, err := c.truth.View()
		if err == nil {
			var now record.Upstream
			now, err = view.Upstream(0, "mem")
			revision = now.Revision
			view.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
		if o := c.append(0, &fsm.PutUpstream{Upstream: u, IfRevision: revision}); o.Kind != 0 {
			t.Fatal(o.Err())
		}
		settle()
		first := c.holders(standby)
		if len(first) != 1 {
			t.Fatalf("standbys on %v", first)
		}
		lost := c.node(first[0])
		if lost == c.leader {
			c.lead(c.node(claim.Node))
			settle()
		}
		lost.sever(true)
		time.Sleep(3 * placement.Lease)
		if got := c.holders(standby); len(got) != 1 || got[0] == lost.name || got[0] == claim.Node {
			t.Errorf("standbys on %v; %s is lost, %s has the child", got, lost.name, claim.Node)
		}
	})
}
