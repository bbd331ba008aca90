package raftnode

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A new cluster begins at version 1, like one of the first release.
func TestNewClusterTakesNewCommandsAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		for _, name := range three {
			c.host(name).start(3, three...)
		}
		c.ready(three...)
		for _, name := range three {
			began := time.Now()
			if _, err := c.host(name).node.Propose(t.Context(), Request{Actor: alice, Command: &fsm.HideTools{Of: []string{"tool/crm/" + name}}}); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if took := time.Since(began); took > time.Second {
				t.Errorf("%s took %v", name, took)
			}
		}
	})
}

// A release brings a command that the one before cannot apply, a word for an old field,
// and a field of proposals. While one node still runs the older, each is refused
// everywhere, by name of that node, and nobody has to stop; the upgrade of that node is
// all that it takes. What the older release knows is taken all the time.
func TestWhatIsNewWaitsForTheLastNodeToBeUpgraded(t *testing.T) {
	bubble(t, func(t *testing.T) { // in a process of its own
		const next = fsm.MinVersion + 1
		fsm.MaxVersion = next
		fsm.VersionGates = []fsm.VersionGate{
			{Since: next, What: "PutLabel", In: func(p *fsm.Proposal) bool { _, ok := p.Command.(*fsm.PutLabel); return ok }},
			{Since: next, What: "transport sse", In: func(p *fsm.Proposal) bool {
				c, ok := p.Command.(*fsm.PutUpstream)
				return ok && c.Upstream.Transport == record.TransportSSE
			}},
			{Since: next, What: "a request id", In: func(p *fsm.Proposal) bool { return p.RequestID != "" }},
		}
		requests := map[string]Request{
			"PutLabel": {Command: &fsm.PutLabel{Name: "a"}},
			"transport sse": {Command: &fsm.PutUpstream{
				Upstream: record.Upstream{Alias: "a", Transport: record.TransportSSE, URL: "http://a.example"},
			}},
			"a request id": {RequestID: "r", Command: register("r")},
		}
		ask := func(h *host, what string) error {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			r := requests[what]
			r.Actor = alice
			_, err := h.node.Propose(ctx, r)
			return err
		}
		supports := map[string]uint32{"n2": fsm.MinVersion}
		c := form(t, func(c *Config) { c.supports = supports[c.Node] })
		defer c.closeAll()
		for _, name := range three {
			h := c.host(name)
			c.eventually(name+" knows what n2 supports", func() bool {
				_, ok := h.node.member("n2")
				return ok
			})
			for what := range requests {
				err := ask(h, what)
				wantKind(t, err, fault.Unavailable)
				if f := fault.As(err); !strings.HasPrefix(f.Message, fmt.Sprint(what, " requires cluster version ", next)) || !strings.Contains(f.Hint, "upgrade n2;") {
					t.Errorf("%s says %q, %q to whoever needs %s", name, f.Message, f.Hint, what)
				}
			}
			h.put("old-" + name)
		}
		old := c.host("n2")
		old.close()
		delete(supports, "n2")
		old.start(3, three...)
		c.ready("n2")
		c.eventually("the cluster version is raised", func() bool { return old.node.Meta().ClusterVersion == next })
		for what := range requests {
			if err := ask(old, what); err != nil {
				t.Errorf("%s: %v", what, err)
			}
		}
		c.sameState(three...)

		// From then on nobody of the older release is taken in.
		supports["n4"] = fsm.MinVersion
		late := c.host("n4")
		late.start(0, three...)
		c.eventually("n4 is told why it cannot join", func() bool {
			return strings.Contains(late.node.discovery.noCluster().Error(), fmt.Sprint("node n4 supports cluster version ", fsm.MinVersion, ", but cluster"))
		})
	})
}

// formOlder forms a cluster at an earlier version. upgrade restarts a node with this release.
func formOlder(t *testing.T, version uint32, holding string) (c *cluster, upgrade func(name string)) {
	upgraded := make(map[string]bool)
	c = form(t, func(c *Config) {
		if c.HoldVersion = upgraded[c.Node] && c.Node == holding; !upgraded[c.Node] {
			c.supports = version
		}
	})
	c.awaitVersion(version)
	return c, func(name string) {
		c.host(name).close()
		upgraded[name] = true
		c.host(name).start(3, three...)
		c.ready(three...)
	}
}

func (c *cluster) awaitVersion(version uint32) {
	for _, name := range three {
		c.eventually(name+" has the version", func() bool { return c.host(name).node.ClusterVersion() == version })
	}
}

func TestHoldKeepsTheVersionUntilItIsRemoved(t *testing.T) {
	for name, holding := range map[string]string{"entry": "", "first node": "n1", "last node": "n3"} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				gated := &fsm.PutLabel{Name: "a"}
				fsm.MaxVersion++ // in a process of its own
				fsm.VersionGates = []fsm.VersionGate{{Since: fsm.MaxVersion, In: func(p *fsm.Proposal) bool { return p.Command == gated }}}
				c, upgrade := formOlder(t, fsm.MaxVersion-1, holding)
				defer c.closeAll()
				propose := func(command fsm.Command) error {
					_, err := c.follower().node.Propose(t.Context(), Request{Actor: alice, Command: command})
					return err
				}
				if holding == "" {
					if err := propose(&fsm.RegisterEntry{Entry: record.Entry{Type: record.TypeResource, Key: record.VersionHoldKey}}); err != nil {
						t.Fatal(err)
					}
				}
				for _, name := range slices.Concat(three, three) { // the second round only restarts
					upgrade(name)
					time.Sleep(time.Second)
				}
				err := propose(gated)
				wantKind(t, err, fault.Unsupported)
				if hint := fault.As(err).Hint; hint != record.VersionHoldHint(fsm.MaxVersion-1) {
					t.Errorf("the hint is %q", hint)
				}

				if err := propose(&fsm.UnregisterEntry{Type: record.TypeResource, Key: record.VersionHoldKey}); err != nil {
					t.Fatal(err)
				}
				c.awaitVersion(fsm.MaxVersion)
				upgrade(cmp.Or(holding, "n1"))
				if c.leader().node.versionBlock(fsm.MaxVersion).Held {
					t.Error("a restart after the raise placed another hold")
				}
			})
		})
	}
}

func TestNewClusterIsNotHeld(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, func(c *Config) { c.HoldVersion = true })
		defer c.closeAll()
		c.awaitVersion(fsm.MaxVersion)
		if c.leader().node.versionBlock(fsm.MaxVersion).Held {
			t.Error("a new cluster has a hold")
		}
	})
}

func TestBelowTheMinimumVersionANodeOnlyReplicates(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, upgrade := formOlder(t, fsm.MinVersion-2, "n1")
		defer c.closeAll()
		var tasks atomic.Int32
		blocked := func(want ...string) {
			t.Helper()
			time.Sleep(time.Second)
			_, err := c.host("n1").tryPut("a", time.Second)
			wantKind(t, err, fault.Unavailable)
			for _, step := range want {
				if err == nil || !strings.Contains(err.Error(), step) || err.Error() != c.host("n1").node.VersionErr().Error() {
					t.Errorf("got %v, want the error of VersionErr, with %q", err, step)
				}
			}
			if tasks.Load() != 0 {
				t.Error("a leader task has started")
			}
		}
		upgrade("n1")
		blocked("n2 and n3 last ran a release before 0.8", "cluster version raise")

		if err := c.leader().node.TransferLeadership(t.Context(), "n1"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * handOverInterval)
		if c.leader().name == "n1" {
			t.Error("the upgraded node still leads nodes that need its leader tasks")
		}

		upgrade("n2")
		c.host("n3").crash()
		for _, name := range []string{"n1", "n2"} {
			c.host(name).node.LeaderTask("test", func(context.Context, Term) error { tasks.Add(1); return nil })
		}
		c.leader()
		blocked("; n3 last ran", "cluster remove", "cluster version raise")

		if err := c.host("n1").node.Remove(t.Context(), "n3"); err != nil {
			t.Fatal(err)
		}
		blocked("; end the version hold")

		endHold := &fsm.UnregisterEntry{Type: record.TypeResource, Key: record.VersionHoldKey}
		if _, err := c.host("n1").node.Propose(t.Context(), Request{Actor: alice, Command: endHold}); err != nil {
			t.Fatal(err)
		}
		c.eventually("the leader task starts", func() bool { return tasks.Load() == 1 })
		c.host("n2").put("a")
	})
}
