package raftnode

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A new cluster begins at version 1, like one of the first release.
func TestNewClusterTakesNewCommandsAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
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
		fsm.MaxVersion = 2
		fsm.VersionGates = []fsm.VersionGate{
			{Since: 2, What: "PutLabel", In: func(p *fsm.Proposal) bool { _, ok := p.Command.(*fsm.PutLabel); return ok }},
			{Since: 2, What: "transport sse", In: func(p *fsm.Proposal) bool {
				c, ok := p.Command.(*fsm.PutUpstream)
				return ok && c.Upstream.Transport == record.TransportSSE
			}},
			{Since: 2, What: "a request id", In: func(p *fsm.Proposal) bool { return p.RequestID != "" }},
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
		supports := map[string]uint32{"n2": 1}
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
				if f := fault.As(err); !strings.HasPrefix(f.Message, what+" requires cluster version 2") || !strings.Contains(f.Hint, "upgrade n2;") {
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
		c.eventually("the cluster version is raised", func() bool { return old.node.Meta().ClusterVersion == 2 })
		for what := range requests {
			if err := ask(old, what); err != nil {
				t.Errorf("%s: %v", what, err)
			}
		}
		c.sameState(three...)

		// From then on nobody of the older release is taken in.
		supports["n4"] = 1
		late := c.host("n4")
		late.start(0, three...)
		c.eventually("n4 is told why it cannot join", func() bool {
			return strings.Contains(late.node.discovery.noCluster().Error(), "node n4 supports cluster version 1, but cluster")
		})
	})
}

// formOlder forms a cluster at the version before fsm.MaxVersion. upgrade restarts a node with this release.
func formOlder(t *testing.T, holding string) (c *cluster, upgrade func(name string)) {
	upgraded := make(map[string]bool)
	c = form(t, func(c *Config) {
		if c.HoldVersion = upgraded[c.Node] && c.Node == holding; !upgraded[c.Node] {
			c.supports = fsm.MaxVersion - 1
		}
	})
	c.awaitVersion(fsm.MaxVersion - 1)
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
				c, upgrade := formOlder(t, holding)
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
				gated := &fsm.PutUpstream{Upstream: record.Upstream{Alias: "a", Transport: record.TransportHTTP, URL: "https://a.example"}}
				gated.Upstream.Overrides = []record.ToolOverride{{Tools: []string{"*"}, Hint: record.HintDestructive}} // needs fsm.MaxVersion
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
