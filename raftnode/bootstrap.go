package raftnode

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

const (
	formInterval         = 500 * time.Millisecond // between hello rounds while the node has no cluster
	memberSearchInterval = 2 * time.Second        // between searches for unreachable members
	helloTimeout         = 2 * time.Second
	waitingLogInterval   = 10 * time.Second // between log messages about what the node is waiting for
	joinTimeout          = 15 * time.Second
)

// discovery holds the state of a node that is looking for its cluster.
type discovery struct {
	lock chan struct{} // capacity 1; held by formClusterOnce or InitCluster

	mu         sync.Mutex
	join       []string             // addresses to contact: Config.Join plus inviting nodes
	emptyNodes map[string]hello     // empty nodes in the last round, including this one, by server ID
	lastWarned map[string]time.Time // when shouldWarn last returned true, by address

	waiting   string // human-readable reason for waiting; empty if not waiting
	rejection string // why a reachable node was rejected or rejected this one; empty if none

	invitees map[string]error // join errors by server ID; nil if the node joined or has not tried
}

func newDiscovery(join []string) *discovery {
	return &discovery{lock: make(chan struct{}, 1), join: join, lastWarned: make(map[string]time.Time), invitees: make(map[string]error)}
}

// acquire acquires the bootstrap lock, which release releases.
func (f *discovery) acquire(ctx context.Context) error {
	select {
	case f.lock <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (f *discovery) release() { <-f.lock }

func (f *discovery) waits(reason string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.waiting = reason
}

func (f *discovery) recordRejection(e *fault.Error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.rejection = e.Message; e.Hint != "" {
		f.rejection += "; " + e.Hint
	}
}

// clearRejection clears the error recorded by recordRejection.
func (f *discovery) clearRejection() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rejection = ""
}

// noLeader returns a NoLeader error that includes the recorded peer rejection, if any.
func (f *discovery) noLeader() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.rejection == "" {
		return fault.New(fault.NoLeader, "no leader is known").After(retryNoLeader)
	}
	return fault.New(fault.NoLeader, "no leader is known: %s", f.rejection).After(retryNoLeader)
}

// noCluster returns the error for a node that has no cluster, including what it is waiting for.
func (f *discovery) noCluster() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.waiting == "" {
		return fault.New(fault.Unavailable, "this node has not joined a cluster yet")
	}
	return fault.New(fault.Unavailable, "this node has not joined a cluster yet: %s", f.waiting)
}

func (f *discovery) addresses() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.join)
}

func (f *discovery) invited(addr string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.Contains(f.join, addr) && len(f.join) < 2*MaxJoin {
		f.join = append(f.join, addr)
	}
}

// shouldWarn reports whether another warning about addr is due. The map stays small because it
// holds only join and member addresses.
func (f *discovery) shouldWarn(addr string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if last, told := f.lastWarned[addr]; told && now.Sub(last) < waitingLogInterval {
		return false
	}
	f.lastWarned[addr] = now
	return true
}

func (f *discovery) ids() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	ids := make([]string, 0, len(f.emptyNodes))
	for id := range f.emptyNodes {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// findCluster bootstraps or joins a cluster. It then keeps looking for members whose addresses have
// changed, until ctx is done.
//
// A new cluster forms when exactly BootstrapExpect empty nodes with the same cluster name see each
// other. The node with the lowest name writes the initial configuration to its log and then sends
// the cluster ID to the others. Only one node has to bootstrap, because the Raft library lets a
// node that was never bootstrapped vote and receive entries.
//
// A node that finds an existing cluster joins it regardless of BootstrapExpect. A node that would
// bootstrap alone waits until every join address has responded, because an unreachable node may be
// in the cluster that this node belonged to before it lost its disk. If backups of the cluster
// exist, only an operator can bootstrap it again.
func (n *Node) findCluster(ctx context.Context) {
	n.formCluster(ctx)
	for wait.Sleep(ctx, aligned.Next(memberSearchInterval)) == nil {
		n.locateMembers(ctx)
		n.checkLag(ctx)
	}
}

// formCluster blocks until the node belongs to a cluster or ctx is done.
func (n *Node) formCluster(ctx context.Context) {
	noticed := time.Now().Add(-waitingLogInterval)
	for n.ident.get().ClusterID.IsZero() && ctx.Err() == nil {
		waiting := n.formClusterOnce(ctx)
		if waiting != "" && n.checkFormerCluster(ctx) {
			continue
		}
		n.discovery.waits(waiting)
		if waiting != "" && time.Since(noticed) >= waitingLogInterval {
			noticed = time.Now()
			n.log.Info("waiting for a cluster", "reason", waiting)
		}
		if waiting != "" && wait.Sleep(ctx, formInterval) != nil {
			return
		}
	}
	n.stopAwaitingRestore()
}

// formClusterOnce makes one attempt to join or bootstrap a cluster. It returns the reason to keep
// waiting, or "" on success.
func (n *Node) formClusterOnce(ctx context.Context) (waiting string) {
	if n.discovery.acquire(ctx) != nil {
		return "this node is stopping"
	}
	defer n.discovery.release()
	if !n.ident.get().ClusterID.IsZero() {
		return "" // InitCluster got the lock first
	}
	heard, silent := n.hellos(ctx, n.discovery.addresses())
	var refusals []string
	for _, h := range heard { // a removed node cannot admit this one, so try them all
		if h.ClusterID.IsZero() {
			continue
		}
		err := n.join(ctx, h)
		if err == nil {
			return ""
		}
		refusals = append(refusals, fmt.Sprintf("node %s at %s belongs to the cluster and did not admit this node: %v", h.Node, h.PeerAddr, fault.As(err).Message))
	}
	if len(refusals) > 0 {
		return strings.Join(refusals, "; ") + "; for the state of that cluster, run `mcpraft status` at one of its members"
	}
	return n.bootstrapOnce(ctx, heard, silent)
}

// bootstrapOnce bootstraps the cluster if all conditions are met and this node has the lowest name.
// Otherwise it returns the reason to keep waiting.
func (n *Node) bootstrapOnce(ctx context.Context, heard []hello, silent []string) (waiting string) {
	if n.cfg.BootstrapExpect == 0 {
		return "no cluster member is reachable and bootstrap_expect is not set: run `mcpraft cluster add` on a member to add this node, or `mcpraft cluster init` to bootstrap a cluster here"
	}
	self := n.hello()
	if self.Expect == 1 && len(silent) > 0 {
		return fmt.Sprintf("this node bootstraps a single-node cluster only after all addresses in join respond, and %s does not: start that node; or, if no cluster exists yet, remove it from join or run `mcpraft cluster init`", strings.Join(silent, ", "))
	}
	sees := map[string]hello{n.ident.serverID(): self}
	for _, h := range heard {
		if self.Expect == 1 && h.Expect == 0 {
			continue // that node is waiting for this one to bootstrap
		}
		if h.claims == self.PeerAddr {
			return fmt.Sprintf("node %s advertises %s, but that address belongs to node %s: correct listen.peer.advertise on %s", h.Node, h.claims, self.Node, h.Node)
		}
		if h.Expect != self.Expect {
			return fmt.Sprintf("node %s expects %d nodes, but this node expects %d: set the same bootstrap_expect on all nodes", h.Node, h.Expect, self.Expect)
		}
		if h.Empty {
			sees[serverID(h.Node, h.Disk)] = h
		}
	}
	n.discovery.mu.Lock()
	n.discovery.emptyNodes = sees
	n.discovery.mu.Unlock()
	ids := n.discovery.ids()
	if len(ids) < self.Expect && len(silent) > 0 {
		return fmt.Sprintf("found %d of %d empty nodes: %s; no response from %s", len(ids), self.Expect, nodeNames(ids), strings.Join(silent, ", "))
	}
	if len(ids) < self.Expect {
		return fmt.Sprintf("found %d of %d empty nodes: %s", len(ids), self.Expect, nodeNames(ids))
	}
	if len(ids) > self.Expect {
		return fmt.Sprintf("found %d empty nodes, but expected %d: %s", len(ids), self.Expect, nodeNames(ids))
	}
	for id, h := range sees {
		if id != n.ident.serverID() && !slices.Equal(h.Sees, ids) {
			return fmt.Sprintf("node %s cannot reach all of %s yet", h.Node, nodeNames(ids))
		}
	}
	if n.cfg.MayFound != nil {
		if why := n.former.reason(); why != "" {
			return why
		}
	}
	if first, _, _ := splitServerID(ids[0]); first != self.Node {
		return fmt.Sprintf("node %s is bootstrapping the cluster with %s", first, nodeNames(ids))
	}
	if err := n.bootstrap(ctx, ids); err != nil {
		return fmt.Sprintf("cannot bootstrap the cluster: %v", err)
	}
	return ""
}

func nodeNames(ids []string) string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i], _, _ = splitServerID(id)
	}
	return strings.Join(names, ", ")
}

// bootstrap creates a cluster whose voters are ids, a list of server IDs sorted by node name. It
// writes the configuration first. If the process exits before the cluster has an ID, the next start
// assigns one.
func (n *Node) bootstrap(ctx context.Context, ids []string) error {
	var c raft.Configuration
	for _, id := range ids {
		c.Servers = append(c.Servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
	}
	if err := n.await1(ctx, n.raft().BootstrapCluster(c)); err != nil {
		return err
	}
	if err := n.nameCluster(); err != nil {
		return err
	}
	n.setTiming(n.cfg.Timing) // there is no leader to disrupt yet
	n.log.Info("formed a new cluster", "cluster_id", n.ident.get().ClusterID, "nodes", nodeNames(ids))
	n.locateMembers(ctx)
	return nil
}

// nameCluster assigns an ID to the cluster that this node has bootstrapped.
func (n *Node) nameCluster() error {
	return n.ident.adopt(newID(), record.Timeline{Number: 1, Salt: newSalt()})
}

func newSalt() uint32 {
	var b [4]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint32(b[:])
}

// empty reports whether this node has no cluster ID, log or state.
func (n *Node) empty() bool {
	return n.ident.get().ClusterID.IsZero() && n.raft().LastIndex() == 0 && n.fsm.Meta().Index == 0
}

// join sends a join request to the member that sent h.
func (n *Node) join(ctx context.Context, h hello) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	a, err := opJoin.Call(ctx, byAddress{n.port}, h.PeerAddr, joinRequest{
		Member: n.memberRecord(), Cluster: n.cfg.Cluster, Replica: n.cfg.Replica,
	})
	if err != nil {
		return err
	}
	for _, k := range a.Known {
		n.directory.learn(k)
	}
	if err := n.ident.adopt(a.ClusterID, a.Timeline); err != nil {
		return err
	}
	n.log.Info("joined the cluster", "cluster_id", a.ClusterID, "by", h.Node)
	return nil
}

func (n *Node) serveJoin(ctx context.Context, from peer.From, q joinRequest) (joinResponse, error) {
	a, err := n.handleJoin(ctx, from, q)
	n.discovery.recordJoinResult(serverID(q.Member.Node, q.Member.Disk), err)
	return a, err
}

// handleJoin adds a node as a non-voter, to be promoted later. A follower forwards the request to
// the leader, at most one hop.
func (n *Node) handleJoin(ctx context.Context, from peer.From, q joinRequest) (joinResponse, error) {
	id := n.ident.get()
	switch {
	case id.ClusterID.IsZero():
		return joinResponse{}, fault.New(fault.Unavailable, "node %s has not joined a cluster", id.Node)
	case q.Cluster != id.Cluster:
		return joinResponse{}, fault.New(fault.Conflict, "this is cluster %s, not %s", id.Cluster, q.Cluster)
	case !q.Forwarded && (q.Member.Node != from.Node || q.Member.Disk != from.Disk):
		return joinResponse{}, fault.New(fault.Forbidden, "node %s requested a join for %s: a node cannot join on behalf of another node", from.Node, q.Member.Node)
	case q.Forwarded && from.ClusterID != id.ClusterID:
		return joinResponse{}, fault.New(fault.Forbidden, "node %s is not a member", from.Node)
	case q.Member.Supports < n.fsm.Meta().ClusterVersion:
		return joinResponse{}, fault.New(fault.Conflict, "node %s supports cluster version %d, but cluster %s is at version %d", q.Member.Node, q.Member.Supports, id.Cluster, n.fsm.Meta().ClusterVersion).
			WithHint("start it with the same binary as the other nodes")
	}
	if err := q.Member.Validate(); err != nil {
		return joinResponse{}, err
	}
	if n.leaderEpoch() != nil {
		return n.admitMember(ctx, q.Member)
	}
	leader, ok := n.remoteLeader()
	if !ok || q.Forwarded {
		return joinResponse{}, n.notLeading()
	}
	q.Forwarded = true
	return opJoin.Call(ctx, n.port, leader, q)
}

// admitMember adds m to the cluster as a non-voter. It runs on the leader.
func (n *Node) admitMember(ctx context.Context, m record.Member) (joinResponse, error) {
	select {
	case n.changing <- struct{}{}:
		defer func() { <-n.changing }()
	case <-ctx.Done():
		return joinResponse{}, ctx.Err()
	}
	servers := n.servers()
	id := raft.ServerID(serverID(m.Node, m.Disk))
	if !slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == id }) {
		if err := n.addMember(ctx, servers, id, m); err != nil {
			return joinResponse{}, err
		}
	}
	own := n.ident.get()
	a := joinResponse{ClusterID: own.ClusterID, Timeline: own.Timeline}
	for _, s := range servers {
		node, _, _ := splitServerID(string(s.ID))
		if node == own.Node {
			a.Known = append(a.Known, knownNode{Node: own.Node, Disk: own.Disk, Addr: n.cfg.PeerAddr})
		} else if node != m.Node {
			a.Known = append(a.Known, n.directory.known([]string{node})...)
		}
	}
	return a, nil
}

func (n *Node) addMember(ctx context.Context, servers []raft.Server, id raft.ServerID, m record.Member) error {
	if len(servers) >= maxMembers {
		return fault.New(fault.Conflict, "the cluster has %d members, the limit is %d", len(servers), maxMembers)
	}
	for _, s := range servers {
		if node, _, _ := splitServerID(string(s.ID)); node != m.Node {
			continue
		}
		if err := n.replaceDisk(ctx, s, m); err != nil {
			return err
		}
	}
	if old, ok := n.member(m.Node); ok && old.Disk != m.Disk {
		if err := n.removeMemberRecord(ctx, old.Node, old.Disk); err != nil {
			return err
		}
	}
	n.directory.learn(knownNode{Node: m.Node, Disk: m.Disk, Addr: m.PeerAddr})
	if err := n.proposeInternal(ctx, 0, &fsm.PutMember{Member: m}); err != nil {
		return err
	}
	if err := n.configure(ctx, func(r *raft.Raft, prev uint64) raft.IndexFuture {
		return r.AddNonvoter(id, raft.ServerAddress(id), prev, changeTimeout)
	}); err != nil {
		return err
	}
	n.log.Info("admitted a node", "server", id, "addr", m.PeerAddr)
	return nil
}

// replaceDisk prepares for a node that rejoins with a new disk. The server on the old disk must be
// down, because two live processes must not share a name. An old voter stays in the configuration
// until its replacement is promoted, so that the number of voters does not drop during catch-up. An
// old non-voter is removed immediately.
func (n *Node) replaceDisk(ctx context.Context, former raft.Server, m record.Member) error {
	if string(former.ID) == n.ident.serverID() {
		return fault.New(fault.Conflict, "the node name %s is already used by the leader", m.Node).WithHint("give each node a unique name")
	}
	if err := n.checkStopped(ctx, former.ID); err != nil || former.Suffrage == raft.Voter {
		return err
	}
	return n.removeServer(ctx, former)
}

// checkStopped returns an error if the server, whose name another process wants, still responds.
func (n *Node) checkStopped(ctx context.Context, id raft.ServerID) error {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	if _, err := n.reportOf(ctx, string(id)); err != nil {
		return nil
	}
	node, disk, _ := splitServerID(string(id))
	return fault.New(fault.Conflict, "node %s is already running with disk %s", node, disk.Short()).
		WithHint("give each node a unique name, or stop the other process")
}

// sendClusterID sends the cluster ID and timeline to the node that sent h, which must be in the
// Raft configuration.
func (n *Node) sendClusterID(ctx context.Context, h hello) {
	ctx, cancel := context.WithTimeout(ctx, helloTimeout)
	defer cancel()
	own := n.hello()
	q := adoptRequest{ClusterID: own.ClusterID, Timeline: own.Timeline, Known: own.Known}
	q.Known = append(q.Known, knownNode{Node: own.Node, Disk: own.Disk, Addr: own.PeerAddr})
	if _, err := opAdopt.Call(ctx, byAddress{n.port}, h.PeerAddr, q); err != nil {
		n.log.Warn("cannot notify a node of its cluster", "node", h.Node, "error", err)
	}
}

func (n *Node) serveAdopt(_ context.Context, from peer.From, q adoptRequest) (empty, error) {
	if from.ClusterID.IsZero() || from.ClusterID != q.ClusterID || q.Timeline.IsZero() {
		return empty{}, fault.New(fault.Forbidden, "node %s does not belong to cluster %s", from.Node, q.ClusterID.Short())
	}
	if n.ident.get().ClusterID.IsZero() && !n.empty() {
		return empty{}, fault.New(fault.Conflict, "node %s has already bootstrapped a separate cluster", n.cfg.Node)
	}
	for _, k := range q.Known {
		n.directory.learn(k)
	}
	if err := n.ident.adopt(q.ClusterID, q.Timeline); err != nil {
		return empty{}, err
	}
	n.log.Info("adopted the cluster ID", "cluster_id", q.ClusterID, "by", from.Node)
	return empty{}, nil
}

func (n *Node) hasServer(id string) bool {
	return slices.ContainsFunc(n.servers(), func(s raft.Server) bool { return string(s.ID) == id })
}

// isMember reports whether this node's disk is in the latest configuration.
func (n *Node) isMember() bool { return n.hasServer(n.ident.serverID()) }
