package keyring

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// A sequenceTB runs cleanups after each generated sequence. Shrinking a failure otherwise retains thousands of
// replicas.
type sequenceTB struct {
	testing.TB
	sequence *rapid.T
}

func (s sequenceTB) Cleanup(f func()) { s.sequence.Cleanup(f) }

// A keyFileCluster models three nodes while an administrator rotates their key file. Generation n of the
// file contains keys[:n+1].
type keyFileCluster struct {
	replica *solo.Replica
	keys    []seal.Key
	others  func(seal.Ring) seal.Ring // adds the root keys that all nodes have besides the file
	hasKMS  bool
	kms     testKMS
	nodes   []*keyFileNode
	now     time.Time
}

type keyFileNode struct {
	*Rotation
	name       string
	generation int        // of the file on its disk
	kms        *seal.Root // has the node's cache
	unreadable bool
	hung       bool
}

func (c *keyFileCluster) roots(n *keyFileNode) seal.Ring {
	root := c.others(seal.NewRing(c.keys[:n.generation+1]...))
	if c.hasKMS {
		return root.WithRoot(n.kms)
	}
	return root
}

// restart first ends an outage of the KMS, because a node waits for a minute after a failed request.
func (c *keyFileCluster) restart(n *keyFileNode) {
	c.kms.down, n.kms = false, seal.NewRoot("kms", &c.kms)
	c.roots(n).Answering()
	keys := New(c.roots(n), c.replica, Options{})
	n.unreadable = false
	keys.reread = func() (seal.Ring, error) {
		if n.unreadable {
			return seal.Ring{}, fault.New(fault.Invalid, "the file is world-readable").WithHint("run chmod")
		}
		return c.roots(n), nil
	}
	n.Rotation = newRotation(rotationParts{Replica: c.replica, Keys: keys, Members: c.members, Trial: c.trial})
}

func (c *keyFileCluster) trial(ctx context.Context, head []byte, uncached bool) (results []TrialResult) {
	for _, n := range c.nodes {
		if n.hung {
			results = append(results, TrialResult{Node: n.name, Err: errors.New("timeout")})
		} else {
			results = append(results, TrialResult{Node: n.name, Responded: true, Err: n.keys.TryHead(ctx, head, uncached)})
		}
	}
	return results
}

func (c *keyFileCluster) members(context.Context) (members []Member) {
	for _, n := range c.nodes {
		m := n.keys.Member()
		if m.Node = n.name; n.hung {
			m = Member{Node: n.name, Err: errors.New(n.name + " did not respond")}
		}
		members = append(members, m)
	}
	return members
}

// sealed returns the generation that the ring is sealed for, and the nodes that can load it.
func (c *keyFileCluster) sealed(t *rapid.T) (generation int, serving []*keyFileNode) {
	stored, err := readRing(t.Context(), c.replica, raftnode.Any)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range c.nodes {
		if n.keys.load(t.Context()) == nil {
			serving = append(serving, n)
		}
	}
	ids, _ := seal.SealedFor(stored.Sealed)
	return slices.IndexFunc(c.keys, func(k seal.Key) bool { return slices.Contains(ids, k.ID()) }), serving
}

func (c *keyFileCluster) lead(t *rapid.T, n *keyFileNode) {
	if _, err := n.reconcile(t.Context(), 1, clock{record.LogTimeAt(c.now), time.Now()}); err != nil {
		t.Fatal(err)
	}
}

// change returns an action that runs do on a serving node. The change must not return the ring to an
// earlier key or lock out a node. A node that is hung can be locked out by a revocation, or for the duration
// of a KMS outage.
func (c *keyFileCluster) change(revokes bool, do func(*rapid.T, *keyFileNode)) func(*rapid.T) {
	return func(t *rapid.T) {
		before, served := c.sealed(t)
		n := c.draw(t)
		if n.hung || !slices.Contains(served, n) || len(n.keys.Report().Keys) >= maxRingKeys-1 {
			t.Skip()
		}
		do(t, n)
		after, serving := c.sealed(t)
		if after < before {
			t.Fatalf("the ring went from generation %d back to %d", before, after)
		}
		for _, other := range served {
			if !slices.Contains(serving, other) && !(other.hung && (revokes || c.kms.down)) {
				t.Fatalf("%s is locked out", other.name)
			}
		}
	}
}

func (c *keyFileCluster) draw(t *rapid.T) *keyFileNode {
	return c.nodes[rapid.IntRange(0, len(c.nodes)-1).Draw(t, "node")]
}

func (c *keyFileCluster) revoke(t *rapid.T, n *keyFileNode) {
	before, _ := c.sealed(t)
	_, err := n.Revoke(t.Context(), admin)
	after, _ := c.sealed(t)
	same := before <= n.generation
	for _, other := range c.nodes {
		same = same && (other.hung || other.generation == n.generation && !other.unreadable)
		if err == nil && !other.hung && after < other.generation {
			t.Fatalf("the new keys are sealed for generation %d, but %s has %d", after, other.name, other.generation)
		}
	}
	if err != nil && (same || fault.Of(err) != fault.Precondition || fault.As(err).Hint == "") {
		t.Fatalf("Revoke: %v", err)
	}
}

func TestKeyFileRotationLocksOutNoNodeAndReusesNoReplacedKey(t *testing.T) {
	var keys []seal.Key
	for i := range 3 {
		parsed, err := seal.ParseKeys([]byte(strings.Replace(string(seal.FormatKeys(newerKey(t))), "2099-", fmt.Sprint(2090+i, "-"), 1)))
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, parsed...)
	}
	kit, err := seal.NewKit()
	if err != nil {
		t.Fatal(err)
	}
	spare := newerKey(t)
	for name, others := range map[string]func(seal.Ring) seal.Ring{
		"alone":           func(r seal.Ring) seal.Ring { return r },
		"with a kit":      func(r seal.Ring) seal.Ring { return r.WithKit(kit.Public()) },
		"with a root key": func(r seal.Ring) seal.Ring { return r.WithFile(spare) },
		"with a KMS":      func(r seal.Ring) seal.Ring { return r },
	} {
		t.Run(name, func(parent *testing.T) {
			rapid.Check(parent, func(t *rapid.T) {
				c := &keyFileCluster{replica: solo.New(sequenceTB{parent, t}), keys: keys, others: others, hasKMS: name == "with a KMS", now: time.Now()}
				for _, name := range []string{"n1", "n2", "n3"} {
					n := &keyFileNode{name: name}
					c.nodes = append(c.nodes, n)
					c.restart(n)
				}
				c.lead(t, c.nodes[0])
				t.Repeat(map[string]func(*rapid.T){
					"install": func(t *rapid.T) { n := c.draw(t); n.generation = min(n.generation+1, len(keys)-1) },
					"restart": func(t *rapid.T) { c.restart(c.draw(t)) },
					"hang":    func(t *rapid.T) { c.draw(t).hung = rapid.Bool().Draw(t, "hung") },
					"chmod":   func(t *rapid.T) { c.draw(t).unreadable = rapid.IntRange(0, 3).Draw(t, "mode") == 3 },
					"outage":  func(t *rapid.T) { c.kms.down = c.hasKMS && rapid.Bool().Draw(t, "down") },
					"revoke":  c.change(true, c.revoke),
					"lead": c.change(false, func(t *rapid.T, n *keyFileNode) {
						c.now = c.now.Add(rapid.SampledFrom([]time.Duration{0, 2 * Settle, DefaultRotation}).Draw(t, "elapsed"))
						c.lead(t, n)
					}),
					"rotate": c.change(false, func(t *rapid.T, n *keyFileNode) {
						if _, err := n.Now(t.Context(), admin); err != nil && fault.Of(err) != fault.Conflict && name == "alone" {
							t.Fatalf("Now: %v", err)
						}
					}),
				})

				// The rotation finishes when every node has the file, and only the leader has restarted.
				for _, n := range c.nodes {
					n.generation, n.unreadable, n.hung = len(keys)-1, false, false
				}
				c.restart(c.nodes[0])
				c.lead(t, c.nodes[0])
				if generation, serving := c.sealed(t); generation != len(keys)-1 || len(serving) != len(c.nodes) {
					t.Fatalf("the ring is sealed for generation %d, and %d nodes serve", generation, len(serving))
				}
				if _, err := c.nodes[1].Revoke(t.Context(), admin); err != nil && len(c.nodes[1].keys.Report().Keys) < maxRingKeys {
					t.Fatalf("Revoke: %v", err)
				}
				if c.lead(t, c.nodes[2]); c.nodes[2].Waiting() != nil {
					t.Fatalf("a leader that has not restarted waits: %v", c.nodes[2].Waiting())
				}
			})
		})
	}
}
