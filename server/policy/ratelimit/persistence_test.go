package ratelimit

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// A soleNode is a leader with one quota, and the usage records that it has persisted.
type soleNode struct {
	*machine
	stored map[string]record.Usage // by key
}

func newSoleNode(length time.Duration) *soleNode {
	n := &soleNode{&machine{self: "n1", now: time.Hour, wall: 20_000 * 24 * time.Hour}, make(map[string]record.Usage)}
	n.setWindow(length)
	return n.restarted()
}

func (n *soleNode) setWindow(length time.Duration) {
	l := alone(window("a", 2))
	l.Window = uint64(length.Milliseconds())
	n.configure(map[string]*rule{"a": newRule(l)}, []string{n.self}, []string{n.self})
}

// restarted returns a node that has only the rules and the records of n.
func (n *soleNode) restarted() *soleNode {
	m := &machine{self: n.self, now: time.Hour, wall: n.wall, log: func(string, ...any) {}}
	m.configure(n.rules, n.voters, n.members)
	m.remember(slices.Collect(maps.Values(n.stored)))
	m.becomeLeader(1)
	return &soleNode{m, maps.Clone(n.stored)}
}

func (n *soleNode) call(key int) *acquisition {
	w := &acquisition{from: []*lease{n.leaseFor(n.rules["a"], fmt.Sprint("a ", key))}}
	n.take(w)
	return w
}

// exhaust returns the number of calls that n admits for key.
func (n *soleNode) exhaust(key int) (admitted int) {
	for w := n.call(key); w.ended && w.rejectedBy == nil; w = n.call(key) {
		admitted++
	}
	return admitted
}

func (n *soleNode) persist() {
	n.release()
	for put, drop := n.takeDirtyUsage(); len(put)+len(drop) > 0; {
		var c *fsm.NoteUsage
		c, put, drop = nextUsageBatch(put, drop)
		for _, id := range c.Drop {
			delete(n.stored, id.Key)
		}
		for _, u := range c.Put {
			n.stored[u.Key] = u
		}
	}
}

func (n *soleNode) wait(d time.Duration) { n.now, n.wall = n.now+d, n.wall+d }

func TestARestartRetainsPersistedUsage(t *testing.T) {
	lengths := []time.Duration{time.Hour, 24 * time.Hour}
	for seed := range uint64(2000) {
		random, n := rand.New(rand.NewPCG(seed, 0)), newSoleNode(time.Hour)
		steps := []func(){
			func() { n.call(0) },
			func() { n.exhaust(0) },
			func() { n.setWindow(lengths[random.IntN(2)]) },
			func() { n.wait(lengths[random.IntN(2)]) },
			func() { n.tick(sweepPeriod) },
			func() { n.persist() },
			func() { n.restoreDirtyUsage(n.takeDirtyUsage()) }, // a failed write
			func() { n = n.restarted() },
		}
		for range 12 {
			steps[random.IntN(len(steps))]()
		}
		n.persist()
		if got, want := n.restarted().exhaust(0), n.exhaust(0); got != want {
			t.Fatalf("seed %d: a restarted node admits %d calls, want %d", seed, got, want)
		}
	}
}

func TestARestartIgnoresTheUsageOfAShorterWindow(t *testing.T) {
	for days := range time.Duration(31) {
		n := newSoleNode(time.Hour)
		n.exhaust(0)
		n.persist()
		n.setWindow((days + 1) * 24 * time.Hour)
		if got := n.restarted().exhaust(0); got != 2 {
			t.Errorf("with a window of %d days, a restarted node admits %d calls, want 2", days+1, got)
		}
	}
}

func TestDeletingManyEndedCountsRetainsNewUsage(t *testing.T) {
	n := newSoleNode(time.Hour)
	for range 2 {
		n.wait(time.Hour)
		n.tick(sweepPeriod)
		for key := range fsm.MaxBatchItems + 1 {
			n.exhaust(key)
		}
		if n.persist(); len(n.stored) != fsm.MaxBatchItems+1 {
			t.Fatalf("%d records remain, want %d", len(n.stored), fsm.MaxBatchItems+1)
		}
	}
}
