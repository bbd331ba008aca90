package raftnode

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

const (
	maxMembers     = 64               // servers in a configuration, including non-voters
	stableFor      = 10 * time.Second // how long a node must stay caught up before promotion
	promoteLag     = 256              // maximum lag, in entries, that counts as caught up
	memberInterval = time.Second      // between checks of the members
	reportTimeout  = 500 * time.Millisecond
	changeTimeout  = 10 * time.Second // for a membership change to commit
)

// MemberStatus describes one server in the Raft configuration, as seen by this node.
type MemberStatus struct {
	Node      string
	Disk      record.ID
	Voter     bool
	Leader    bool
	Replica   bool          // remains a non-voter
	Former    bool          // the node has a new disk, which takes over this vote after catching up
	Record    record.Member // the member's record; zero until it is written
	Reachable bool          // the member responded; the fields below come from its response
	Process   record.ID
	Applied   uint64
	LastIndex uint64
	Serving   bool
	Alarms    []Alarm
	Err       string // why the member is unreachable
	Hint      string // the next step, if one of the two nodes has rejected the other
	DataLost  bool   // the node responds, but no longer has the member's data
}

// Members returns the status of every member, sorted by node name. It queries each member and waits
// at most half a second.
func (n *Node) Members(ctx context.Context) ([]MemberStatus, error) {
	list, err := n.Membership()
	if err != nil {
		return nil, err
	}
	var wg sync.WaitGroup
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	for i := range list {
		wg.Go(func() { list[i].fetch(ctx, n) })
	}
	wg.Wait()
	return list, nil
}

// Membership is like Members but uses only local state and does not query the members.
func (n *Node) Membership() ([]MemberStatus, error) {
	view, err := n.fsm.View()
	if err != nil {
		return nil, err
	}
	defer view.Close()
	leader, _ := n.leaderName()
	var list []MemberStatus
	for _, s := range n.servers() {
		node, disk, _ := splitServerID(string(s.ID))
		m := MemberStatus{Node: node, Disk: disk, Voter: s.Suffrage == raft.Voter}
		m.Leader = node == leader
		m.Former = m.Voter && len(n.serversOf(node)) > 1
		if rec, err := view.Member(node); err == nil && rec.Disk == disk {
			m.Record = rec
		}
		list = append(list, m)
	}
	slices.SortFunc(list, func(a, b MemberStatus) int {
		return cmp.Or(strings.Compare(a.Node, b.Node), slices.Compare(a.Disk[:], b.Disk[:]))
	})
	return list, nil
}

// fetch fills in m from the member's current report.
func (m *MemberStatus) fetch(ctx context.Context, n *Node) {
	r, err := n.reportOf(ctx, serverID(m.Node, m.Disk))
	if err != nil {
		m.Err = fault.As(err).Message
		switch reason := peer.ReasonOf(err); {
		case reason == peer.ReasonNoClusterID && m.Record.Node != "": // without a record, it may not have joined yet
			m.Err, m.DataLost = "it runs with an empty data directory", true
		case reason != "":
			m.Hint = fault.As(err).Hint
		}
		return
	}
	m.Reachable = true
	m.Process, m.Applied, m.LastIndex = r.Process, r.Applied, r.LastIndex
	m.Replica, m.Serving, m.Alarms = r.Replica, r.Serving, r.Alarms
}

// reportOf fetches a server's status report. It fails if the node responds with a different disk
// ID.
func (n *Node) reportOf(ctx context.Context, id string) (report, error) {
	if id == n.ident.serverID() {
		return n.report(), nil
	}
	r, err := callVoter(ctx, n, raft.ServerID(id), opReport, reportRequest{})
	if err != nil {
		return report{}, err
	}
	if node, disk, _ := splitServerID(id); r.Disk != disk {
		return report{}, fault.New(fault.Unreachable, "node %s now has disk %s, not %s", node, r.Disk.Short(), disk.Short())
	}
	return r, nil
}

func (n *Node) report() report {
	condition, _ := n.impairment()
	return report{
		Disk: n.ident.get().Disk, Process: n.ident.process,
		Applied: n.fsm.Meta().Index, LastIndex: n.raft().LastIndex(),
		Replica: n.ident.get().Replica || n.cfg.Replica,
		Serving: n.serving() == nil, Alarms: n.alarms.list(), Full: n.disk.level() == diskCritical,
		Condition: condition, Writes: n.store.Writes() + 1, Commit: n.store.Latency().Last.Microseconds() + 1,
	}
}

// servers returns the servers in the latest Raft configuration.
func (n *Node) servers() []raft.Server {
	return n.raft().GetConfiguration().Configuration().Servers
}

// otherVoters returns the number of voters other than this node.
func (n *Node) otherVoters() int {
	self, count := raft.ServerID(n.ident.serverID()), 0
	for _, id := range votersOf(n.raft()) {
		if id != self {
			count++
		}
	}
	return count
}

// callVoters calls the other voters concurrently and returns the responses that arrive before ctx
// is done.
func callVoters[Q, A any](ctx context.Context, n *Node, op peer.Op[Q, A], q Q) []A {
	self := raft.ServerID(n.ident.serverID())
	var mu sync.Mutex
	var answers []A
	var wg sync.WaitGroup
	for _, id := range votersOf(n.raft()) {
		if id == self {
			continue
		}
		wg.Go(func() {
			if a, err := callVoter(ctx, n, id, op, q); err == nil {
				mu.Lock()
				defer mu.Unlock()
				answers = append(answers, a)
			}
		})
	}
	wg.Wait()
	return answers
}

// changeKind identifies a membership or leadership change. The values are sent between nodes and
// must never change.
type changeKind uint8

const (
	changePromote  changeKind = 1
	changeDemote   changeKind = 2
	changeRemove   changeKind = 3
	changeTransfer changeKind = 4
)

// Promote makes node a voter immediately, without the usual stabilization period. It is the only
// way to promote a demoted node. It fails if the resulting set of voters could not commit.
func (n *Node) Promote(ctx context.Context, node string) error {
	return n.change(ctx, changePromote, node)
}

// Demote makes node a non-voter until Promote is called for it. The node must be reachable, because
// it persists the demotion itself.
func (n *Node) Demote(ctx context.Context, node string) error {
	return n.change(ctx, changeDemote, node)
}

// Remove permanently removes node from the cluster, including all its disk IDs. The node can rejoin
// only with an empty data directory. Remove fails if the remaining voters could not commit.
func (n *Node) Remove(ctx context.Context, node string) error {
	return n.change(ctx, changeRemove, node)
}

// TransferLeadership transfers leadership to the named voter, or to the best candidate if to is
// empty.
func (n *Node) TransferLeadership(ctx context.Context, to string) error {
	return n.change(ctx, changeTransfer, to)
}

// change performs a change on the leader. It keeps looking for the leader until ctx is done.
func (n *Node) change(ctx context.Context, kind changeKind, node string) error {
	q := changeRequest{Kind: kind, Node: node}
	for {
		err := n.tryChange(ctx, q)
		if !retryable(err) || fault.Of(err) == 0 {
			return err
		}
		moved := n.moved.wait()
		if wait.SleepOr(ctx, 10*routeRetry, moved) != nil {
			return err
		}
	}
}

func (n *Node) tryChange(ctx context.Context, q changeRequest) error {
	if n.leaderEpoch() != nil {
		return n.applyChange(ctx, q)
	}
	leader, ok := n.remoteLeader()
	if !ok {
		return n.notLeading()
	}
	_, err := opChange.Call(ctx, n.port, leader, q)
	return err
}

func (n *Node) serveChange(ctx context.Context, _ peer.From, q changeRequest) (empty, error) {
	if n.leaderEpoch() == nil {
		return empty{}, n.notLeading()
	}
	return empty{}, n.applyChange(ctx, q)
}

// applyChange performs a change on the leader. Changes are serialized.
func (n *Node) applyChange(ctx context.Context, q changeRequest) error {
	select {
	case n.changing <- struct{}{}:
		defer func() { <-n.changing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if q.Kind == changeTransfer {
		return n.transferLeadership(ctx, q.Node)
	}
	s, err := n.server(q.Node)
	if err != nil {
		return err
	}
	switch q.Kind {
	case changePromote:
		return n.promote(ctx, s)
	case changeDemote:
		return n.demote(ctx, s)
	case changeRemove:
		return n.removeMember(ctx, q.Node)
	default:
		return fault.New(fault.Unsupported, "membership change %d is unknown", q.Kind)
	}
}

// server returns the server identified by name, which is "node" or "node/disk". A node whose disk
// was replaced appears twice until the new disk is promoted. Its plain name then refers to the new
// disk.
func (n *Node) server(name string) (raft.Server, error) {
	found := n.serversOf(name)
	if len(found) == 0 {
		return raft.Server{}, fault.New(fault.NotFound, "node %q is not a member of the cluster", name)
	}
	return found[len(found)-1], nil
}

// serversOf returns the servers that match name, with the voter first.
func (n *Node) serversOf(name string) []raft.Server {
	var found []raft.Server
	for _, s := range n.servers() {
		if node, _, _ := splitServerID(string(s.ID)); string(s.ID) != name && node != name {
			continue
		}
		if s.Suffrage == raft.Voter {
			found = slices.Insert(found, 0, s)
		} else {
			found = append(found, s)
		}
	}
	return found
}

// voterOf returns the node's voting server. A node has at most one.
func (n *Node) voterOf(node string) (s raft.Server, ok bool) {
	if found := n.serversOf(node); len(found) > 0 && found[0].Suffrage == raft.Voter {
		return found[0], true
	}
	return raft.Server{}, false
}

// promote makes s a voter. A node has only one vote, so if its previous disk is still a voter, that
// server is removed first.
func (n *Node) promote(ctx context.Context, s raft.Server) error {
	node, _, _ := splitServerID(string(s.ID))
	former, replaces := n.voterOf(node)
	if replaces && former.ID == s.ID {
		return nil
	}
	voters := slices.DeleteFunc(votersOf(n.raft()), func(id raft.ServerID) bool { return id == former.ID })
	if len(voters) >= MaxVoters {
		return fault.New(fault.Conflict, "the cluster has %d voters, the limit is %d", len(voters), MaxVoters)
	}
	if err := n.canJoin(ctx, s.ID, voters); err != nil {
		return err
	}
	if replaces {
		n.log.Info("removing a node's previous disk", "server", former.ID)
		if err := n.removeServer(ctx, former); err != nil {
			return err
		}
	}
	if err := n.sendReplicaMode(ctx, node, false); err != nil {
		n.log.Debug("cannot notify the promoted node", "node", node, "error", err)
	}
	if err := n.configure(ctx, func(r *raft.Raft, prev uint64) raft.IndexFuture {
		return r.AddVoter(s.ID, raft.ServerAddress(s.ID), prev, changeTimeout)
	}); err != nil {
		return err
	}
	n.log.Info("promoted to voter", "server", s.ID)
	return nil
}

// demote makes the node of s a non-voter. If the vote belongs to the node's previous disk instead
// of s, that server is removed.
func (n *Node) demote(ctx context.Context, s raft.Server) error {
	node, _, _ := splitServerID(string(s.ID))
	voter, votes := n.voterOf(node)
	if votes {
		if err := n.canSpare(ctx, voter.ID); err != nil {
			return err
		}
	}
	if err := n.sendReplicaMode(ctx, node, true); err != nil {
		return fault.New(fault.Unreachable, "cannot notify node %s that it must remain a non-voter: %w", node, err).
			WithHint("if the node is permanently gone, remove it instead of demoting it")
	}
	switch {
	case !votes:
		return nil
	case voter.ID != s.ID:
		return n.removeServer(ctx, voter)
	}
	if err := n.stepDownIfSelf(ctx, s.ID); err != nil {
		return err
	}
	if err := n.configure(ctx, func(r *raft.Raft, prev uint64) raft.IndexFuture {
		return r.DemoteVoter(s.ID, prev, changeTimeout)
	}); err != nil {
		return err
	}
	n.log.Info("demoted to replica", "server", s.ID)
	return nil
}

// removeMember removes the servers that match name from the configuration and deletes the node's
// member record. It starts with the voter, whose removal can be rejected.
func (n *Node) removeMember(ctx context.Context, name string) error {
	for _, s := range n.serversOf(name) {
		if err := n.stepDownIfSelf(ctx, s.ID); err != nil {
			return err
		}
		if err := n.removeServer(ctx, s); err != nil {
			return err
		}
		node, disk, _ := splitServerID(string(s.ID))
		if err := n.removeMemberRecord(ctx, node, disk); err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) removeServer(ctx context.Context, s raft.Server) error {
	if s.Suffrage == raft.Voter {
		if err := n.canSpare(ctx, s.ID); err != nil {
			return err
		}
	}
	if err := n.configure(ctx, func(r *raft.Raft, prev uint64) raft.IndexFuture {
		return r.RemoveServer(s.ID, prev, changeTimeout)
	}); err != nil {
		return err
	}
	n.log.Info("removed from the cluster", "server", s.ID)
	return nil
}

// stepDownIfSelf transfers leadership if id is this node. It then returns NoLeader, so that the
// caller retries the change on the new leader.
func (n *Node) stepDownIfSelf(ctx context.Context, id raft.ServerID) error {
	if string(id) != n.ident.serverID() || n.otherVoters() == 0 {
		return nil
	}
	if err := n.transferLeadership(ctx, ""); err != nil {
		return err
	}
	return fault.New(fault.NoLeader, "leadership was transferred before the change").After(retryNoLeader)
}

// configure makes one change to the latest Raft configuration and waits for it to commit.
func (n *Node) configure(ctx context.Context, do func(r *raft.Raft, prev uint64) raft.IndexFuture) error {
	r := n.raft()
	future := do(r, r.GetConfiguration().Index())
	err := n.await1(ctx, future)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return fault.New(fault.NoLeader, "the leader changed: %w", err).After(retryNoLeader)
	case isContext(err), errors.Is(err, raft.ErrLeadershipLost): // the change is in the log, and the next leader may commit it
		return fault.New(fault.OutcomeUnknown, "the membership change is not committed yet").WithHint("check the cluster members before you try again")
	default:
		return fault.New(fault.Conflict, "cannot change the membership: %w", err)
	}
}

// sendReplicaMode makes node persist whether it must remain a non-voter.
func (n *Node) sendReplicaMode(ctx context.Context, node string, on bool) error {
	if node == n.cfg.Node {
		return n.ident.setReplica(on)
	}
	_, err := opReplica.Call(ctx, n.port, node, replicaRequest{On: on})
	return err
}

func (n *Node) serveReplica(_ context.Context, _ peer.From, q replicaRequest) (empty, error) {
	return empty{}, n.ident.setReplica(q.On)
}

// promoteTask promotes eligible non-voters once they have been reachable and caught up continuously
// for stableFor.
func (n *Node) promoteTask(ctx context.Context, _ Term) error {
	since := make(map[raft.ServerID]time.Time)
	for wait.Sleep(ctx, aligned.Next(memberInterval)) == nil {
		waiting := make(map[raft.ServerID]raft.Server)
		for _, s := range n.servers() {
			if s.Suffrage != raft.Voter && n.caughtUp(ctx, s.ID) {
				waiting[s.ID] = s
			}
		}
		maps.DeleteFunc(since, func(id raft.ServerID, _ time.Time) bool { _, ok := waiting[id]; return !ok })
		for id := range waiting {
			if _, ok := since[id]; !ok {
				since[id] = time.Now()
			}
			if time.Since(since[id]) < stableFor {
				continue
			}
			if err := n.applyChange(ctx, changeRequest{Kind: changePromote, Node: string(id)}); err != nil && ctx.Err() == nil {
				n.log.Warn("cannot promote a replica", "server", id, "error", err)
				delete(since, id)
			}
		}
	}
	return ctx.Err()
}

func (n *Node) caughtUp(ctx context.Context, id raft.ServerID) bool {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	r, err := n.reportOf(ctx, string(id))
	return err == nil && !r.Replica && r.Serving && r.Applied+promoteLag >= n.committed(n.raft())
}
