// Package cluster is a cluster without Raft, for tests in a testing/synctest bubble:
// one log that every node applies, and calls between nodes that are functions. A
// node can be killed, cut off from the others or held back. Packages above raftnode
// use its nodes in the place of a raftnode.Node; solo is the smaller one, for who
// needs no second node.
package cluster

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// Timeline is that of every Cluster.
var Timeline = record.Timeline{Number: 1, Salt: 0xabcd}

// ID is that of every Cluster.
var ID = record.ID{2}

// A Cluster is made inside a bubble.
type Cluster struct {
	t   testing.TB
	ctx context.Context

	mu      sync.Mutex
	log     []fsm.Entry
	truth   *fsm.Machine // applies everything at once, for the outcomes
	nodes   []*Node
	leader  string // set by Lead
	elected time.Time
	starts  int            // of all nodes
	lost    map[string]int // how often a node of that name was removed
	moved   chan struct{}  // closed when anything above has changed

	Leaderless bool // proposals and linearizable reads wait; only Change changes it
}

// A Node is one of its nodes.
type Node struct {
	Name string
	Disk record.ID // the same for each process of that name, until it is removed

	c           *Cluster
	machine     *fsm.Machine
	handlers    map[uint16]peer.Handler
	watchers    []func([]fsm.Change)
	ctx         context.Context // ends when it is killed
	kill        context.CancelFunc
	process     record.ID
	files       vfs.FS
	leaderTasks []func(context.Context, raftnode.Term) error
	switches    atomic.Uint64 // see AppliedSwitches
	switched    chan struct{}

	// Only Change changes these.
	Held     bool   // it applies nothing
	Isolated bool   // from all others
	Full     bool   // its disk
	OnRead   func() // is called between a view and its use, once

	alarms  map[string]string // mu of the Cluster guards them
	applied int               // entries; mu of the Cluster guards it
	calling int               // its calls that others have not answered, likewise
}

// New founds a cluster without nodes, whose life ends with ctx.
func New(t testing.TB, ctx context.Context) *Cluster {
	c := &Cluster{t: t, ctx: ctx, lost: make(map[string]int), moved: make(chan struct{})}
	c.truth = c.open("truth", nil)
	actor := record.Principal{Issuer: "node", Subject: "truth"}
	c.Append(actor, &fsm.EpochStart{Node: "truth", Process: record.ID{1}, Supports: fsm.MaxVersion})
	c.Append(actor, &fsm.InitCluster{ID: ID, Name: "test", Timeline: Timeline})
	c.Append(actor, &fsm.SetClusterVersion{Version: fsm.MaxVersion})
	return c
}

func (c *Cluster) open(dir string, changed func([]fsm.Change)) *fsm.Machine {
	m, err := fsm.Open(dir, fsm.Options{FS: vfs.NewMem(), Fatal: func(err error) { c.t.Error(err) }, Changed: changed})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() {
		if err := m.Close(); err != nil {
			c.t.Error(err)
		}
	})
	return m
}

// Start starts a node, or a new process of one that was killed, with an empty disk.
// Build registers what watches and handles, before the node applies anything.
func (c *Cluster) Start(name string, build func(*Node)) *Node {
	n := &Node{Name: name, Disk: c.diskOf(name), c: c, handlers: make(map[uint16]peer.Handler), alarms: make(map[string]string)}
	n.machine = c.open(name, func(changes []fsm.Change) {
		for _, watch := range n.watchers {
			watch(changes)
		}
	})
	n.ctx, n.kill = context.WithCancel(c.ctx)
	n.files, n.switched = vfs.NewMem(), make(chan struct{}, 1)
	c.mu.Lock()
	c.starts++
	n.process = record.ID{byte(c.starts)}
	c.mu.Unlock()
	build(n)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes = slices.DeleteFunc(c.nodes, func(old *Node) bool { return old.Name == name })
	c.nodes = append(c.nodes, n)
	c.catchUp(n)
	return n
}

func (c *Cluster) diskOf(name string) record.ID {
	c.mu.Lock()
	defer c.mu.Unlock()
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d", name, c.lost[name]))
	return record.ID(sum[:16])
}

// Announce stores the member record of each node.
func (c *Cluster) Announce() {
	actor := record.Principal{Issuer: "node", Subject: "truth"}
	c.mu.Lock()
	nodes := slices.Clone(c.nodes)
	c.mu.Unlock()
	for _, n := range nodes {
		c.Append(actor, &fsm.PutMember{Member: record.Member{Node: n.Name, Disk: n.Disk, Process: record.ID{1}, PeerAddr: n.Name + ":1", Supports: fsm.MaxVersion}})
	}
}

// Remove forgets the record of a member. The next node of its name has another disk.
func (c *Cluster) Remove(name string) {
	c.Append(record.Principal{Issuer: "node", Subject: "truth"}, &fsm.RemoveMember{Node: name, Disk: c.diskOf(name)})
	c.Change(func() { c.lost[name]++ })
}

// Node is the one of that name.
func (c *Cluster) Node(name string) *Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.nodes {
		if n.Name == name {
			return n
		}
	}
	c.t.Fatalf("no node %s", name)
	return nil
}

// Change changes the condition of the cluster and wakes whoever waits for it.
func (c *Cluster) Change(how func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	how()
	for _, n := range c.nodes {
		c.catchUp(n)
	}
	close(c.moved)
	c.moved = make(chan struct{})
}

// Append appends one command, whatever the nodes are like. The index is 0 if it was
// refused before it came into the log.
func (c *Cluster) Append(actor record.Principal, command fsm.Command) (fsm.Outcome, int) {
	encoded, err := fsm.EncodeProposal(&fsm.Proposal{Actor: actor, Command: command})
	if err != nil {
		return fsm.Outcome{Kind: fault.Of(err), Message: err.Error()}, 0
	}
	data, err := fsm.AppendEnvelope(record.LogTimeAt(time.Now()), [][]byte{encoded})
	if err != nil {
		c.t.Error(err)
	}
	var outcome fsm.Outcome
	var index int
	c.Change(func() {
		e := fsm.Entry{Index: uint64(len(c.log) + 1), Term: 1, Data: data}
		c.log = append(c.log, e)
		index = len(c.log)
		results, err := c.truth.Apply([]fsm.Entry{e})
		if err != nil {
			c.t.Error(err)
			return
		}
		outcome = results[0][0]
	})
	return outcome, index
}

// Log is every entry so far.
func (c *Cluster) Log() []fsm.Entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.log)
}

// View is a view of the state behind the last entry.
func (c *Cluster) View() (*fsm.View, error) { return c.truth.View() }

// catchUp has n apply what it has not. mu is held.
func (c *Cluster) catchUp(n *Node) {
	if n.Held || n.Isolated || n.ctx.Err() != nil || n.applied == len(c.log) {
		return
	}
	if _, err := n.machine.Apply(c.log[n.applied:]); err != nil {
		c.t.Error(err)
	}
	n.applied = len(c.log)
	n.publishSwitches()
}

// await waits until ok, asked under mu, or ctx ends.
func (c *Cluster) await(ctx context.Context, ok func() bool) error {
	for {
		c.mu.Lock()
		done, moved := ok(), c.moved
		c.mu.Unlock()
		if done {
			return nil
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Context ends when the node is killed.
func (n *Node) Context() context.Context { return n.ctx }

// Kill ends the node as kill -9 does: whatever it was doing ends without a word.
func (n *Node) Kill() { n.c.Change(n.kill) }

// Calling is how many calls of this node others have not answered.
func (n *Node) Calling() int {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	return n.calling
}

func (n *Node) led() bool { return !n.c.Leaderless && !n.Isolated && n.ctx.Err() == nil }

// Propose is that of a raftnode.Node.
func (n *Node) Propose(ctx context.Context, r raftnode.Request) (raftnode.Receipt, error) {
	if ctx.Err() != nil || n.ctx.Err() != nil || n.c.await(ctx, n.led) != nil {
		return raftnode.Receipt{}, fault.New(fault.NoLeader, "no leader")
	}
	outcome, index := n.c.Append(r.Actor, r.Command)
	return raftnode.Receipt{Outcome: outcome, Index: uint64(index), Timeline: Timeline}, outcome.Err()
}

// Read is that of a raftnode.Node.
func (n *Node) Read(ctx context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error) {
	index := int(o.MinIndex)
	if o.Mode == raftnode.Linearizable {
		if n.c.await(ctx, n.led) != nil {
			return nil, raftnode.ReadInfo{}, fault.New(fault.NoLeader, "no leader")
		}
		n.c.mu.Lock()
		index = len(n.c.log)
		n.c.mu.Unlock()
	}
	if n.c.await(ctx, func() bool { return n.applied >= index }) != nil {
		return nil, raftnode.ReadInfo{}, fault.New(fault.Stale, "not there yet")
	}
	view, err := n.machine.View()
	if err != nil {
		return nil, raftnode.ReadInfo{}, err
	}
	n.c.mu.Lock()
	hook := n.OnRead
	n.OnRead = nil
	n.c.mu.Unlock()
	if hook != nil {
		hook()
	}
	return view, raftnode.ReadInfo{}, nil
}

// Timeline, Meta, Watch, Handle and Status are those of a raftnode.Node.
func (n *Node) Timeline() record.Timeline        { return Timeline }
func (n *Node) Meta() fsm.Meta                   { return n.machine.Meta() }
func (n *Node) Watch(watch func([]fsm.Change))   { n.watchers = append(n.watchers, watch) }
func (n *Node) Handle(op uint16, h peer.Handler) { n.handlers[op] = h }

func (n *Node) Status() raftnode.Status {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	s := raftnode.Status{Node: n.Name, Disk: n.Disk, Process: n.process, ClusterID: ID, Timeline: Timeline, Leader: n.c.leader, ClusterVersion: n.ClusterVersion()}
	for name, message := range n.alarms {
		s.Alarms = append(s.Alarms, raftnode.Alarm{Name: name, Message: message})
	}
	for _, other := range n.c.nodes {
		s.Voters = append(s.Voters, other.Name)
	}
	return s
}

// Raise is that of a raftnode.Node.
func (n *Node) Raise(alarm, message string) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	n.alarms[alarm] = message
}

// Clear is that of a raftnode.Node.
func (n *Node) Clear(alarm string) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	delete(n.alarms, alarm)
}

// Room is that of a raftnode.Node.
func (n *Node) Room() error {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	if n.Full {
		return fault.New(fault.Overloaded, "the disk is almost full")
	}
	return nil
}

// Vacant is that of a raftnode.Node: the machine of a node that was killed says so, unless it is cut off.
func (n *Node) Vacant(_ context.Context, node string) bool {
	other := n.c.Node(node)
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	return other.ctx.Err() != nil && !n.Isolated && !other.Isolated
}

func (n *Node) count(more int) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	n.calling += more
}

// Call is that of a raftnode.Node.
func (n *Node) Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, fault.New(fault.Timeout, "late")
	}
	other := n.c.Node(node)
	n.c.mu.Lock()
	cut := n.Isolated || other.Isolated || other.ctx.Err() != nil || n.ctx.Err() != nil
	n.c.mu.Unlock()
	if cut {
		return nil, fault.New(fault.Unreachable, "no connection to %s", node)
	}
	n.count(1)
	defer n.count(-1)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	died := errors.New("died")
	for _, end := range []*Node{n, other} {
		defer context.AfterFunc(end.ctx, func() { cancel(died) })()
	}
	answer, err := other.handlers[op](ctx, peer.From{Node: n.Name}, body)
	switch {
	case errors.Is(context.Cause(ctx), died):
		return nil, fault.New(fault.OutcomeUnknown, "connection lost")
	case ctx.Err() != nil:
		return nil, fault.New(fault.Timeout, "late")
	case len(body) > 4<<20 || len(answer) > 4<<20:
		return nil, fault.New(fault.TooLarge, "a frame has at most 4 MiB")
	}
	return answer, err
}

// DiskStalled does nothing, because a simulated node never withdraws.
func (*Node) DiskStalled(time.Duration) {}
