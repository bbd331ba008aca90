package keyring

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

const kmsVersions = 3

// A kmsCluster models three nodes whose KMS keys fail and are recreated independently.
type kmsCluster struct {
	replica *solo.Replica
	others  seal.Ring // the root keys that all nodes have besides the KMS
	nodes   []*kmsNode
	now     time.Time
}

type kmsNode struct {
	*Rotation
	name string
	kms  testKMS
	root *seal.Root
	hung bool
}

// restart first ends an outage of the KMS, because a node waits for a minute after a failed request.
func (c *kmsCluster) restart(n *kmsNode) {
	n.kms.down, n.root = false, seal.NewRoot("kms", &n.kms)
	keys := New(c.others.WithRoot(n.root), c.replica, Options{})
	keys.root.Load().Answering()
	n.Rotation = newRotation(rotationParts{Replica: c.replica, Keys: keys, Trial: c.trial})
}

func (c *kmsCluster) trial(ctx context.Context, head []byte, uncached bool) (results []TrialResult) {
	for _, n := range c.nodes {
		result := TrialResult{Node: n.name, Responded: !n.hung}
		switch {
		case n.hung:
			result.Err = errors.New("timeout")
		default:
			result.Err = n.keys.TryHead(ctx, head, uncached)
		}
		results = append(results, result)
	}
	return results
}

// A kmsState is the stored ring and the keys and nodes that can open it.
type kmsState struct {
	stored   record.KeyRing
	versions []byte // of the KMS key, without a cache
	serving  []*kmsNode
}

func (c *kmsCluster) state(t *rapid.T) (s kmsState) {
	var err error
	if s.stored, err = readRing(t.Context(), c.replica, raftnode.Any); err != nil {
		t.Fatal(err)
	}
	for v := range byte(kmsVersions) {
		if Opens(seal.Ring{}.WithRoot(seal.NewRoot("kms", testKMS{version: v})), s.stored) == nil {
			s.versions = append(s.versions, v)
		}
	}
	for _, n := range c.nodes {
		if n.keys.load(t.Context()) == nil {
			s.serving = append(s.serving, n)
		}
	}
	return s
}

func (c *kmsCluster) lead(t *rapid.T, n *kmsNode) {
	if _, err := n.reconcile(t.Context(), 1, clock{record.LogTimeAt(c.now), time.Now()}); err != nil {
		t.Fatal(err)
	}
}

// change returns an action that runs do on a serving node. The change can lock out only a node whose trial
// result is unknown, and only a revocation can do so after a key was recreated.
func (c *kmsCluster) change(action string, do func(*rapid.T, *kmsNode)) func(*rapid.T) {
	revokes := action == "revoke"
	return func(t *rapid.T) {
		before, n := c.state(t), rapid.SampledFrom(c.nodes).Draw(t, "node")
		if n.hung || !slices.Contains(before.serving, n) || len(n.keys.Report().Keys) >= maxRingKeys-1 {
			t.Skip()
		}
		do(t, n)
		after := c.state(t)
		added := slices.ContainsFunc(after.versions, func(v byte) bool { return !slices.Contains(before.versions, v) })
		if after.stored.Revision != before.stored.Revision && !n.kms.down && !slices.Contains(after.versions, n.kms.version) {
			t.Fatalf("%s has version %d, but sealed the ring for versions %v", n.name, n.kms.version, after.versions)
		}
		recreated := len(before.versions) > 1 || added && !n.kms.down && slices.Contains(after.versions, n.kms.version)
		for _, other := range before.serving {
			excused := other.hung && revokes || other.hung && !recreated
			if !slices.Contains(after.serving, other) && !excused {
				t.Fatalf("%s is locked out", other.name)
			}
			lost := slices.Contains(before.versions, other.kms.version) && !slices.Contains(after.versions, other.kms.version)
			if lost && len(before.versions) > 1 && !excused && c.others.Empty() {
				t.Fatalf("%s depends on its cache", other.name)
			}
		}
	}
}

// test models mcpraft keys test while n is the leader.
func (c *kmsCluster) test(t *rapid.T, n *kmsNode) {
	for _, other := range c.nodes {
		if !other.hung && other.root.Probe(t.Context()) == nil {
			other.Wake()
		}
	}
	for range 2 { // the second step can remove an earlier entry
		c.lead(t, n)
		if !n.kms.down && !slices.Contains(c.state(t).versions, n.kms.version) {
			t.Fatalf("a restart of %s would lose the ring", n.name)
		}
	}
}

func (c *kmsCluster) revoke(t *rapid.T, n *kmsNode) {
	_, err := n.Revoke(t.Context(), admin)
	healthy := !slices.ContainsFunc(c.nodes, func(o *kmsNode) bool { return !o.hung && (o.kms.down || o.kms.version != n.kms.version) })
	outage := !c.others.Empty() && !slices.ContainsFunc(c.nodes, func(o *kmsNode) bool { return !o.kms.down })
	if err != nil && (healthy || outage || fault.Of(err) != fault.Precondition || fault.As(err).Hint == "") {
		t.Fatalf("Revoke: %v", err)
	}
	if got := c.state(t).versions; err == nil && !n.kms.down && !slices.Equal(got, []byte{n.kms.version}) {
		t.Fatalf("versions %v open the new keys, but %s has version %d", got, n.name, n.kms.version)
	}
}

func TestRecreatedKeyLosesNoRingAndLocksOutNoNode(t *testing.T) {
	for name, others := range map[string]seal.Ring{"alone": {}, "with a key file": rootRing(t)} {
		t.Run(name, func(parent *testing.T) {
			rapid.Check(parent, func(t *rapid.T) {
				c := &kmsCluster{replica: solo.New(sequenceTB{parent, t}), others: others, now: time.Now()}
				c.run(t)
			})
		})
	}
}

func (c *kmsCluster) run(t *rapid.T) {
	for _, name := range []string{"n1", "n2", "n3"} {
		n := &kmsNode{name: name}
		c.nodes = append(c.nodes, n)
		c.restart(n)
	}
	c.lead(t, c.nodes[0])
	c.state(t) // loads the ring on every node
	node, version := rapid.SampledFrom(c.nodes), rapid.ByteMax(kmsVersions-1)
	if rapid.Bool().Draw(t, "two entries") { // few random sequences stay in this state
		c.nodes[1].kms.version, c.nodes[2].kms.version = 1, version.Draw(t, "version")
		c.nodes[0].hung = true
		c.test(t, c.nodes[1])
		c.nodes[0].hung = false
	}
	t.Repeat(map[string]func(*rapid.T){
		"recreate": func(t *rapid.T) {
			v := version.Draw(t, "version")
			for _, n := range rapid.SampledFrom([][]*kmsNode{c.nodes, c.nodes[:1], c.nodes[1:2], c.nodes[1:]}).Draw(t, "nodes") {
				n.kms.version = v
			}
		},
		"restart": func(t *rapid.T) { c.restart(node.Draw(t, "node")) },
		"hang":    func(t *rapid.T) { node.Draw(t, "node").hung = rapid.Bool().Draw(t, "hung") },
		"outage":  func(t *rapid.T) { node.Draw(t, "node").kms.down = rapid.Bool().Draw(t, "down") },
		"probe":   func(t *rapid.T) { _ = node.Draw(t, "node").root.Probe(t.Context()) }, // fails during an outage
		"test":    c.change("lead", c.test),
		"revoke":  c.change("revoke", c.revoke),
		"lead": c.change("lead", func(t *rapid.T, n *kmsNode) {
			c.now = c.now.Add(rapid.SampledFrom([]time.Duration{0, 2 * Settle, DefaultRotation}).Draw(t, "elapsed"))
			c.lead(t, n)
		}),
		"rotate": c.change("rotate", func(t *rapid.T, n *kmsNode) {
			if _, err := n.Now(t.Context(), admin); err != nil && fault.As(err).Hint == "" {
				t.Fatalf("Now: %v", err)
			}
		}),
	})

	// When all nodes have the same key, only that key opens the ring.
	serving := c.state(t).serving
	if len(serving) == 0 {
		return // every node restarted before the leader noticed a recreated key
	}
	leader, last := serving[0], version.Draw(t, "last version")
	for _, n := range c.nodes {
		n.kms, n.hung = testKMS{version: last}, false
	}
	c.test(t, leader)
	if s := c.state(t); len(s.serving) != len(c.nodes) || !slices.Equal(s.versions, []byte{last}) || leader.Waiting() != nil {
		t.Fatalf("%d nodes serve, versions %v open the ring, and the leader waits for %v", len(s.serving), s.versions, leader.Waiting())
	}
}
