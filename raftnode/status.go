package raftnode

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// Status is a node's local view of its own condition.
type Status struct {
	Node      string
	Disk      record.ID
	Process   record.ID
	Cluster   string
	ClusterID record.ID // zero if the node has no cluster yet
	Timeline  record.Timeline

	Role   string // leader, follower, candidate, shutdown, or replica for a non-voting follower
	Leader string // leader's node name; empty if unknown
	Ready  bool   // whether Ready would succeed now
	Term   uint64

	CommitIndex  uint64
	AppliedIndex uint64 // last index applied by the state machine
	DurableIndex uint64 // index up to which the state survives power loss without the log
	FirstIndex   uint64 // first index in the log
	LastIndex    uint64 // last index in the log
	LogTime      record.LogTime
	Revision     uint64
	Digest       record.Digest
	Staleness    time.Duration // upper bound; math.MaxInt64 if unknown

	ClusterVersion uint32
	CheckedIndex   uint64 // index of the latest digest check
	SinceCheck     uint64 // other commands applied since that check
	ReadOnly       bool
	Voters         []string // node names
	Replicas       []string
	Queued         int // commands waiting on this node
	QueuedBytes    int
	Alarms         []Alarm
	Peers          []peer.Status
}

// Staleness returns an upper bound on the replica's age, or math.MaxInt64 if it is unknown. It is
// cheap to call.
func (n *Node) Staleness() time.Duration { return n.freshness.staleness(n.fsm.Meta().Index) }

// IsOnlyVoter reports whether no change can commit without this node. It does not block.
func (n *Node) IsOnlyVoter() bool {
	voters := votersOf(n.raft())
	return len(voters) == 1 && voters[0] == raft.ServerID(n.ident.serverID())
}

// Status returns the node's status. It is cheap and contacts no other node.
func (n *Node) Status() Status {
	id, meta, r := n.ident.get(), n.fsm.Meta(), n.raft()
	s := Status{
		Node: id.Node, Disk: id.Disk, Process: n.ident.process, Cluster: id.Cluster, ClusterID: id.ClusterID, Timeline: id.Timeline,
		Role: n.role(r), Term: r.CurrentTerm(), Ready: n.ready() == nil,
		CommitIndex: n.committed(r), AppliedIndex: meta.Index, DurableIndex: n.fsm.DurableIndex(), LastIndex: r.LastIndex(),
		LogTime: meta.LogTime, Revision: meta.Revision, Digest: meta.Digest, Staleness: n.freshness.staleness(meta.Index),
		ClusterVersion: meta.ClusterVersion, CheckedIndex: meta.CheckedIndex, SinceCheck: meta.SinceCheck,
		ReadOnly: n.health.readOnly.Load(), Alarms: n.alarms.list(), Peers: n.port.Peers(),
	}
	s.Leader, _ = n.leaderName()
	s.FirstIndex, _ = n.store.FirstIndex() // 0 if the log is unreadable, which is reported separately
	s.Queued, s.QueuedBytes = n.queue.len()
	for _, server := range n.servers() {
		node, _, _ := splitServerID(string(server.ID))
		if server.Suffrage == raft.Voter {
			s.Voters = append(s.Voters, node)
		} else {
			s.Replicas = append(s.Replicas, node)
		}
	}
	return s
}

// CertExpiry returns when the peer port's certificate expires. It checks the certificate files for
// changes.
func (n *Node) CertExpiry() time.Time { return n.port.CertExpiry() }

func (n *Node) role(r *raft.Raft) string {
	switch r.State() {
	case raft.Leader:
		return "leader"
	case raft.Candidate:
		return "candidate"
	case raft.Shutdown:
		return "shutdown"
	}
	self := raft.ServerID(n.ident.serverID())
	for _, s := range n.servers() {
		if s.ID == self && s.Suffrage != raft.Voter {
			return "replica"
		}
	}
	return "follower"
}

// Leader returns the name and peer address of the leader as known to this node. ok is false if no
// leader is known.
func (n *Node) Leader() (node, addr string, ok bool) {
	if node, ok = n.leaderName(); !ok {
		return "", "", false
	}
	if node == n.cfg.Node {
		return node, n.cfg.PeerAddr, true
	}
	addr, _, _ = n.directory.resolve(node)
	return node, addr, true
}

// LeaderChanged returns when this node last lost or found a leader, or the Unix epoch if it has not.
func (n *Node) LeaderChanged() time.Time { return time.Unix(0, n.leaderChanged.Load()) }

// leaderName is like Leader but does not resolve the address.
func (n *Node) leaderName() (string, bool) {
	_, id := n.raft().LeaderWithID()
	node, _, ok := splitServerID(string(id))
	return node, ok
}

// remoteLeader returns the leader's name and whether the leader is another node.
func (n *Node) remoteLeader() (string, bool) {
	node, ok := n.leaderName()
	return node, ok && node != n.cfg.Node
}

// serving returns an error if this node cannot serve reads or accept commands.
func (n *Node) serving() error {
	if n.closing.Err() != nil {
		return errStopping()
	}
	if err := load(&n.health.failed); err != nil {
		return fault.New(fault.Unavailable, "this node has stopped: %w", err)
	}
	return n.health.diverged()
}

// ready returns an error unless the node is serving, is a member, knows a leader, and has recently
// confirmed that its replica is fresh.
func (n *Node) ready() error {
	if err := n.serving(); err != nil {
		return err
	}
	node, known := n.leaderName()
	switch {
	case n.ident.get().ClusterID.IsZero():
		return n.discovery.noCluster()
	case !n.isMember():
		return fault.New(fault.Unavailable, "this node is not a member of the cluster")
	case !known:
		return n.discovery.noLeader()
	case node == n.cfg.Node && n.leaderEpoch() == nil:
		return fault.New(fault.NoLeader, "this node has just become leader and is not ready").After(retryNoLeader)
	case n.fsm.Meta().ClusterID.IsZero():
		return fault.New(fault.Unavailable, "the state has no cluster ID yet")
	case n.clockPending():
		return errClockPending()
	}
	if _, open := n.producer.current(); !open {
		return fault.New(fault.Unavailable, "this node has not announced itself yet")
	}
	if s := n.Staleness(); s > DefaultMaxStaleness {
		return fault.New(fault.Stale, "this replica has not caught up")
	}
	n.servingState.wasReady.Store(true)
	return nil
}

// Ready blocks until the node is a member, knows a leader, has caught up and can propose. If ctx
// ends first, the error describes the unmet condition.
func (n *Node) Ready(ctx context.Context) error {
	for {
		err := n.ready()
		if err == nil {
			return nil
		}
		if s := n.Staleness(); s > DefaultMaxStaleness {
			n.refresh(ctx)
		}
		if wait.Sleep(ctx, routeRetry) != nil {
			return err
		}
	}
}

// Health holds the results for an orchestrator's liveness and readiness probes.
type Health struct {
	Live  error // if not nil, the process cannot recover without a restart
	Ready error // if not nil, the node is not following a leader; see also CanServe
}

// Health returns the node's health. It is cheap and contacts no other node.
func (n *Node) Health() Health {
	h := Health{Ready: n.ready()}
	if err := load(&n.health.failed); err != nil {
		h.Live = err
	}
	return h
}

// Timeline returns the node's current timeline, or zero if it has no cluster yet.
func (n *Node) Timeline() record.Timeline { return n.ident.get().Timeline }

// Meta returns the metadata of the local state, including its applied index.
func (n *Node) Meta() fsm.Meta { return n.fsm.Meta() }

// DigestChecks returns the latest logged digest checks, oldest first. If two nodes have different
// digests at the same index, their states differ.
func (n *Node) DigestChecks() []fsm.Check { return n.fsm.Checks() }

// Storage returns the state machine's storage statistics, for metrics.
func (n *Node) Storage() fsm.Stats { return n.fsm.Stats() }
