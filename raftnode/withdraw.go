package raftnode

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode/logstore"
)

const (
	conditionInterval = 500 * time.Millisecond
	conditionTimeout  = time.Second // for the voters' reports; a slower link counts as a partition

	// maxLag is the staleness above which a node is behind. It is twice the staleness of an idle node,
	// and less than the three seconds that a session lookup waits.
	maxLag = 2 * time.Second

	withdrawAfter = time.Second // a node that has just found a leader catches up sooner

	// A node returns once it has had no reason to withdraw for minHold. The time doubles, up to maxHold,
	// if it withdraws again within relapseWindow, because traffic itself may be the cause.
	minHold       = 3 * time.Second
	maxHold       = 24 * time.Second
	relapseWindow = 30 * time.Second

	muchFaster    = 4                               // the ratio of commit times that justifies an election
	handOverRetry = transferTimeout + 2*time.Second // between attempts, during which Raft rejects commands
)

// A condition is a node's ability to serve, regardless of the other nodes. The values are sent between
// nodes and must never change. 0 means unknown.
type condition uint8

const (
	conditionFit   condition = 1 // can take over the traffic of another node
	conditionSlow  condition = 2 // has a slow disk, or is behind the leader
	conditionUnfit condition = 3 // for any other reason
)

// withdrawal holds the reasons for which a working node asks load balancers to avoid it.
type withdrawal struct {
	impaired atomic.Pointer[error]
	leaving  atomic.Pointer[departure]
	missed   missedCommits
}

// A departure is a withdrawal that an operator has requested.
type departure struct {
	until  time.Time
	reason string
}

// Withdrawn returns the reason why load balancers should prefer the other nodes, or nil. The node still
// serves the requests that arrive, unless CheckClock fails. Withdrawn is cheap enough to call for every request.
func (n *Node) Withdrawn() error {
	if d := n.withdrawal.leaving.Load(); d != nil && time.Now().Before(d.until) {
		return fault.New(fault.Unavailable, "%s", d.reason)
	}
	return cmp.Or(n.clockErr(), load(&n.withdrawal.impaired))
}

// Leave withdraws this node for the time d, before its removal. It replaces the time of an earlier call.
func (n *Node) Leave(d time.Duration) {
	n.withdrawal.leaving.Store(&departure{time.Now().Add(d), "this node is being removed from the cluster"})
}

// LeaveToRestart is like Leave, before a restart.
func (n *Node) LeaveToRestart(d time.Duration) {
	n.withdrawal.leaving.Store(&departure{time.Now().Add(d), "this node is about to restart"})
}

// impairment returns the reason why this node fails or delays requests, or nil, and its condition.
func (n *Node) impairment() (condition, error) {
	disk := n.store.Latency()
	switch {
	case n.disk.level() != diskOK:
		return conditionUnfit, fault.New(fault.Unavailable, "the disk of this node is almost full")
	case n.logHangs(), n.stalls.other.duration() > 0:
		return conditionSlow, fault.New(fault.Unavailable, "the disk of this node is not responding")
	case disk.Slow:
		return conditionSlow, fault.New(fault.Unavailable, "the disk of this node is slow")
	case n.servingState.wasReady.Load() && n.Staleness() > maxLag:
		return conditionSlow, fault.New(fault.Stale, "this node does not keep up with the leader")
	case disk.Last >= logstore.SlowWrite/2: // the margin prevents moves between disks of similar speed
		return conditionSlow, nil
	case n.ready() != nil, n.Withdrawn() != nil, raised(n.alarms.list(), AlarmAudit):
		return conditionUnfit, nil
	}
	return conditionFit, nil
}

// watchCondition carries out the results of decideSlowness.
func (n *Node) watchCondition(ctx context.Context) {
	var since, latest, returned time.Time // of the consecutive rounds with a reason; of the last return
	var handedOver time.Time
	var evidence takeoverEvidence
	hold := minHold
	for wait.Sleep(ctx, aligned.Next(conditionInterval)) == nil {
		start := time.Now()
		exit, successor, reason := n.decideSlowness(ctx, &evidence)
		n.stalls.replaceable.Store(exit)
		if successor != "" && time.Since(handedOver) >= handOverRetry {
			handedOver = time.Now()
			n.tasks.Go(func() { n.handOver(ctx, successor, "a slow disk") })
		}
		withdrawn := load(&n.withdrawal.impaired) != nil
		if reason == nil {
			since = time.Time{}
			if withdrawn && time.Since(latest) >= hold {
				returned = time.Now()
				n.withdrawal.impaired.Store(nil)
				n.log.Info("this node accepts traffic again")
			}
			continue
		}
		if latest = time.Now(); since.IsZero() {
			since = start
		}
		if !withdrawn {
			if latest.Sub(since) < withdrawAfter {
				continue
			}
			if hold = min(2*hold, maxHold); time.Since(returned) > relapseWindow {
				hold = minHold
			}
			n.log.Warn("this node fails its readiness check, so that other nodes get its traffic", "reason", reason)
		}
		n.withdrawal.impaired.Store(&reason)
	}
}

// decideSlowness is the only function that takes a node out of service for slowness, and does so only if other
// nodes can take over. It uses no disk.
//
// withdraw is this node's impairment if other nodes can serve better. A fit node never withdraws, so some node
// always remains. Slowness must also be the exception among the other voters, or load would move all traffic to
// the leader, which is never behind. A majority that is much faster counts as such an exception.
//
// successor, if not "", should lead instead of this node, because every commit waits for the leader's disk. The much
// faster voters must be a majority without this node, or commits would still wait for a slow disk.
//
// exit, if not nil, is the start of a log operation that has missed its deadline and ends the process, which is the
// only way for a hung leader to hand over. The other voters must be a majority that is writing to its disks.
func (n *Node) decideSlowness(ctx context.Context, evidence *takeoverEvidence) (exit *time.Time, successor raft.ServerID, withdraw error) {
	own, reason := n.impairment()
	began, stalled := n.stalls.log.current()
	if reason == nil {
		n.withdrawal.missed.reset()
		if stalled < suspectAfter {
			return nil, "", nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, conditionTimeout)
	defer cancel()
	reports := callVoters(ctx, n, opReport, reportRequest{Probe: stalled >= suspectAfter || n.stalls.other.duration() > 0})
	majority := len(votersOf(n.raft()))/2 + 1
	if evidence.working(began, stalled, n.logDeadline(), reports) >= majority {
		exit = &began
	}
	fit, slow, disk := 0, 0, n.store.Latency()
	var faster []report
	for _, r := range reports {
		if disk.Slow && (r.Condition == conditionFit || r.Serving && r.Commit != 0 && muchFaster*r.Commit <= disk.Last.Microseconds()) {
			faster = append(faster, r)
		}
		switch {
		case r.Condition == conditionFit:
			fit++
		case r.Condition == conditionSlow && own == conditionSlow:
			slow++
		}
	}
	if len(faster) >= majority && n.leaderEpoch() != nil && !n.logHangs() {
		successor, _ = n.bestOf(faster)
	}
	if fit > slow || fit > 0 && len(faster) >= majority || len(reports) == 0 && n.withdrawal.missed.proven() {
		_, withdraw = n.impairment() // the calls may have been long
	}
	return exit, successor, withdraw
}

const (
	missedProofs  = 3               // one or two can stem from the last commits of a majority that has failed
	missedSpacing = time.Second     // between proofs
	missedFor     = 5 * time.Minute // a withdrawn node gets no more proofs, and the majority may have failed since
)

// missedCommits tells a partition from the failure of the other voters, which look the same on the peer
// port. In a partition, clients continue to present ever higher indexes that the cluster has committed.
type missedCommits struct {
	mu      sync.Mutex
	highest uint64
	proofs  int
	at      time.Time // of the latest proof
}

// observe records a committed index that is beyond the local log. behind reports whether the node has
// lost contact with the leader.
func (m *missedCommits) observe(index uint64, behind bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if index <= m.highest {
		return
	}
	if m.highest = index; behind && time.Since(m.at) >= missedSpacing {
		m.proofs, m.at = m.proofs+1, time.Now()
	}
}

func (m *missedCommits) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.proofs = 0
}

func (m *missedCommits) proven() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.proofs >= missedProofs && time.Since(m.at) < missedFor
}
