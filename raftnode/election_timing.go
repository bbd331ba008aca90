package raftnode

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/internal/wait"
)

const (
	// votingTimeout is the election timeout while votes are being stored. It never expires, because
	// transportTimeout ends each request for a vote sooner.
	votingTimeout = time.Minute

	votingPoll = 10 * time.Millisecond // also the time in which Raft acts on a pre-vote or a write

	// maxDeference is the longest time for which a voter leaves the election to its candidate.
	maxDeference = transportTimeout
)

// electionTiming decides when this node starts and abandons an election. Nothing else changes Raft's timeouts.
//
// A vote takes three writes at the candidate and three at the voter, so no fixed timeout suits both fast and slow
// disks. Three rules follow the disks instead, and cost no time if the disks are fast:
//   - A candidate does not abandon an election while it stores its vote, or waits for a voter that has just
//     granted its pre-vote.
//   - After a failed election, the random delay grows with the time that the votes took. Otherwise the same
//     candidates would split the vote again.
//   - A voter does not compete with its candidate; see Node.defersElection.
//
// Safety does not depend on any of this, because reads and leases confirm the term with a majority. The heartbeat
// timeout never adapts: a leader derives its heartbeat interval from it, and would miss its lease.
type electionTiming struct {
	changed chan struct{} // capacity 1; wakes adaptElections

	mu           sync.Mutex
	base         Timing                 // the configured timeouts, or those for startup or an early election
	writes       int                    // of the term or the vote, in progress
	willing      map[raft.ServerID]bool // has granted the latest pre-vote
	asked        map[raft.ServerID]int  // requests for a vote in flight
	began, ended time.Time              // of the latest period of voting
	candidate    raft.ServerID          // has this node's latest vote; "" once a leader is known
	voted        time.Time
}

func newElectionTiming() *electionTiming {
	return &electionTiming{changed: make(chan struct{}, 1), willing: make(map[raft.ServerID]bool), asked: make(map[raft.ServerID]int)}
}

// voting reports whether votes are being stored. e.mu must be held.
func (e *electionTiming) voting() bool {
	for id, requests := range e.asked {
		if requests > 0 && e.willing[id] {
			return true
		}
	}
	return e.writes > 0 || time.Since(e.ended) < votingPoll
}

// record runs change, which is a step of an election, under e.mu.
func (e *electionTiming) record(change func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	before := e.voting()
	if change(); !before {
		e.began = time.Now()
	}
	e.ended = time.Now()
	wait.Wake(e.changed)
}

// setTiming replaces the timeouts from which the timing of elections starts.
func (n *Node) setTiming(t Timing) {
	n.election.mu.Lock()
	n.election.base = t
	n.election.mu.Unlock()
	n.applyTiming()
}

// applyTiming updates Raft's timeouts, and reports whether they will change as time passes.
func (n *Node) applyTiming() (adapted bool) {
	e := n.election
	e.mu.Lock()
	defer e.mu.Unlock()
	r, t := n.raft(), e.base
	_, led := n.leaderName()
	switch took := e.ended.Sub(e.began); {
	case r.State() == raft.Leader:
		t, e.candidate = n.cfg.Timing, ""
	case led:
		e.candidate = ""
	case e.voting():
		t.Election, adapted = max(t.Election, votingTimeout), true
	case time.Since(e.ended) < took:
		t.Election, adapted = max(t.Election, min(took/2, transportTimeout)), true
	}
	rc := r.ReloadableConfig() // ReloadConfig sets every field, so start from the current values
	if rc.HeartbeatTimeout == t.Heartbeat && rc.ElectionTimeout == t.Election {
		return adapted
	}
	steps := []time.Duration{0}
	if r.State() == raft.Candidate { // Raft restarts a running election timer only if the heartbeat timeout falls
		steps = []time.Duration{1, 0}
	}
	for _, extra := range steps {
		rc.HeartbeatTimeout, rc.ElectionTimeout = t.Heartbeat+extra, max(t.Election, t.Heartbeat+extra)
		if err := r.ReloadConfig(rc); err != nil {
			n.log.Error("cannot change Raft's timeouts", "error", err)
		}
	}
	return adapted
}

// adaptElections applies the timing after each step of an election and each change of the leader.
func (n *Node) adaptElections(ctx context.Context) {
	for ctx.Err() == nil {
		moved := n.moved.wait()
		var poll <-chan time.Time
		if n.applyTiming() {
			poll = time.After(votingPoll)
		}
		select {
		case <-poll:
		case <-moved:
		case <-n.election.changed:
		case <-ctx.Done():
		}
	}
}

// endStartupTiming switches Raft from the longer startup timeouts to the configured ones, once the
// node has caught up or has waited long enough for a leader.
func (n *Node) endStartupTiming(ctx context.Context) {
	deadline := time.Now().Add(10 * bootTimeoutFactor * n.cfg.Timing.Election)
	if n.isMember() && n.otherVoters() == 0 {
		deadline = time.Now() // a sole voter cannot disrupt another leader
	}
	for n.Staleness() > DefaultMaxStaleness && time.Now().Before(deadline) {
		if wait.Sleep(ctx, freshInterval) != nil {
			return
		}
	}
	n.setTiming(n.cfg.Timing)
}

// preVote implements replica. The timeout must be longer before Raft sees the grant, because Raft then starts the
// timer and blocks on its disk.
func (n *Node) preVote(id raft.ServerID, request func() (granted bool)) bool {
	e := n.election
	e.mu.Lock()
	delete(e.willing, id)
	e.mu.Unlock()
	if !request() || n.defersElection() {
		return false
	}
	e.record(func() { e.willing[id] = true })
	n.applyTiming()
	return true
}

// vote implements replica.
func (n *Node) vote(id raft.ServerID, request func()) {
	e := n.election
	e.record(func() { e.asked[id]++ })
	request()
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.willing[id] {
		e.ended = time.Now()
	}
	if e.asked[id]--; e.asked[id] == 0 {
		delete(e.asked, id)
	}
}

// defersElection reports whether this node has recently voted for another node that still responds. That node can
// be waiting for a slower disk, and would lose its leadership to the term of a new election. If it does not win, it
// tries again itself.
func (n *Node) defersElection() bool {
	e := n.election
	e.mu.Lock()
	candidate, recent := e.candidate, time.Since(e.voted) < maxDeference
	e.mu.Unlock()
	if !recent || candidate == "" || candidate == raft.ServerID(n.ident.serverID()) {
		return false
	}
	ctx, cancel := context.WithTimeout(n.closing, n.cfg.Timing.Lease)
	defer cancel()
	_, err := callVoter(ctx, n, candidate, opTerm, empty{})
	return err == nil
}

// A voteStore is Raft's stable store, which holds the term and the vote. It reports its writes to electionTiming.
type voteStore struct {
	raft.StableStore
	election *electionTiming
}

func (s voteStore) SetUint64(key []byte, value uint64) error {
	e := s.election
	e.record(func() { e.writes++ })
	defer e.record(func() { e.writes-- })
	return s.StableStore.SetUint64(key, value)
}

// Set stores the address of the candidate, which is its server ID. Raft calls it for nothing else.
func (s voteStore) Set(key, candidate []byte) error {
	e := s.election
	e.record(func() { e.writes++ })
	defer e.record(func() { e.writes, e.candidate, e.voted = e.writes-1, raft.ServerID(candidate), time.Now() })
	return s.StableStore.Set(key, candidate)
}
