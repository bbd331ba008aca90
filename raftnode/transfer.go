package raftnode

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// transferTimeout bounds a leadership transfer. Raft itself gives up after an election timeout.
const transferTimeout = 3 * time.Second

// transferLeadership transfers leadership to the named voter, or to the best candidate if to is
// empty. It returns once this node is no longer the leader.
func (n *Node) transferLeadership(ctx context.Context, to string) error {
	r := n.raft()
	if r.State() != raft.Leader {
		return n.notLeading()
	}
	target, err := n.successor(ctx, to)
	if err != nil || target == raft.ServerID(n.ident.serverID()) {
		return err
	}
	if !n.transferring.CompareAndSwap(false, true) {
		return fault.New(fault.Conflict, "a leadership transfer is already in progress").After(retryNoLeader)
	}
	defer n.transferring.Store(false)
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	n.log.Info("transferring leadership", "to", target)
	if err := n.await1(ctx, r.LeadershipTransferToServer(target, raft.ServerAddress(target))); err != nil {
		return fault.New(fault.Unavailable, "cannot transfer leadership to %s: %w", target, err)
	}
	return nil
}

// handOver transfers leadership because of the given impairment, and logs a failure. Raft can report a timeout
// although the transfer succeeds, if this node is slow to store the new term.
func (n *Node) handOver(ctx context.Context, to raft.ServerID, impairment string) {
	if err := n.transferLeadership(ctx, string(to)); err != nil && ctx.Err() == nil {
		n.log.Warn("the leadership transfer has not completed", "reason", impairment, "error", err)
	}
}

// successor returns the voter named by to, or the best candidate if to is empty.
func (n *Node) successor(ctx context.Context, to string) (raft.ServerID, error) {
	if to != "" {
		return n.transferTarget(ctx, to)
	}
	best, _ := n.bestVoter(ctx)
	if best == "" {
		return "", fault.New(fault.Unavailable, "cannot transfer leadership: no other voter is reachable, serving and caught up")
	}
	return best, nil
}

// bestVoter returns the other voter that is best able to lead, or "" if none is eligible. It
// prefers the best disk level, then a disk that is not slow, then a fit node, then the most recent log.
func (n *Node) bestVoter(ctx context.Context) (best raft.ServerID, its report) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	return n.bestOf(callVoters(ctx, n, opReport, reportRequest{}))
}

// bestOf is like bestVoter, for the voters that sent answers.
func (n *Node) bestOf(answers []report) (best raft.ServerID, its report) {
	last := n.raft().LastIndex()
	for _, id := range votersOf(n.raft()) {
		_, disk, _ := splitServerID(string(id))
		i := slices.IndexFunc(answers, func(r report) bool { return r.Disk == disk })
		if i < 0 || !answers[i].Serving || answers[i].lag(last) > 0 || raised(answers[i].Alarms, AlarmClock) {
			continue // a node with a wrong clock would give leadership back
		}
		if r := answers[i]; best == "" || r.leadsBetterThan(&its) {
			best, its = id, r
		}
	}
	return best, its
}

func (r *report) leadsBetterThan(other *report) bool {
	if r.diskLevel() != other.diskLevel() {
		return r.diskLevel() < other.diskLevel()
	}
	if slow := raised(r.Alarms, AlarmSlowDisk); slow != raised(other.Alarms, AlarmSlowDisk) {
		return !slow
	}
	if fit := r.Condition == conditionFit; fit != (other.Condition == conditionFit) {
		return fit
	}
	return r.LastIndex > other.LastIndex
}

// voterHasMoreSpace reports whether an eligible voter has a better disk level than own, this node's
// level. If none does, a leader with a full disk is better than no leader, because it still accepts
// deletes.
func (n *Node) voterHasMoreSpace(ctx context.Context, own diskLevel) bool {
	if own == diskOK {
		return false
	}
	best, its := n.bestVoter(ctx)
	return best != "" && its.diskLevel() < own
}

// diskLevel returns the reporting node's disk level.
func (r *report) diskLevel() diskLevel {
	switch {
	case r.Full:
		return diskCritical
	case raised(r.Alarms, AlarmDisk):
		return diskLow
	default:
		return diskOK
	}
}

// lag returns how many entries the node is behind index last, or 0 if it is close enough to lead.
func (r *report) lag(last uint64) uint64 {
	if r.LastIndex+promoteLag >= last {
		return 0
	}
	return last - r.LastIndex
}

// transferTarget returns the server ID of the voter to, or an error if it cannot lead now. A
// transfer to an unreachable or lagging node must not start, because Raft rejects commands while it
// waits for that node.
func (n *Node) transferTarget(ctx context.Context, to string) (raft.ServerID, error) {
	s, err := n.server(to)
	if err != nil {
		return "", err
	}
	if s.Suffrage != raft.Voter {
		return "", fault.New(fault.Conflict, "cannot transfer leadership to node %s: it is not a voter", to).WithHint("promote it first")
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	last := n.raft().LastIndex()
	r, err := n.reportOf(ctx, string(s.ID))
	switch {
	case err != nil:
		return "", fault.New(fault.Conflict, "cannot transfer leadership to node %s: it is not responding: %w", to, err).WithHint("start it first, or choose another node")
	case !r.Serving:
		return "", fault.New(fault.Conflict, "cannot transfer leadership to node %s: it is not serving yet", to).WithHint("wait until it is ready, or choose another node")
	case r.lag(last) > 0:
		return "", fault.New(fault.Conflict, "cannot transfer leadership to node %s: it is %d entries behind", to, r.lag(last)).WithHint("wait until it has caught up, or choose another node")
	case r.diskLevel() > n.disk.level():
		return "", fault.New(fault.Conflict, "cannot transfer leadership to node %s: its disk is almost full, so it would step down again", to).WithHint("free up disk space on that node, or choose another node")
	}
	return s.ID, nil
}

// await1 waits until the Raft future f completes or ctx is done. Its goroutine does not leak,
// because Raft completes every future that it has accepted.
func (n *Node) await1(ctx context.Context, f raft.Future) error {
	done := make(chan error, 1)
	if !n.futures.spawn(func() { done <- f.Error() }) {
		return errStopping()
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
