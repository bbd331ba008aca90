package raftnode

import (
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// redial is the delay before retrying an unreachable follower.
const redial = 100 * time.Millisecond

// A transport is Raft's network transport over the peer port. It changes the library's behavior in
// six ways.
//
// First, Raft backs off for up to ten seconds from an unreachable follower and cannot be notified
// when the follower returns. The transport hides such failures by retrying an append until the
// follower is reachable or the entries are no longer needed. A snapshot is not retried, because
// that would pin the old state. Raft is instead allowed to open the next snapshot once the follower
// is reachable.
//
// Second, an idle leader sends its commit index every 10 to 20 ms, so that followers learn of
// commits promptly. The transport sends an unchanged commit index at most once per quiet interval
// and replays the cached response in between. Raft treats those as real responses, so a leader that
// has lost its followers steps down up to that much later. Nothing else relies on them.
// raft.VerifyLeader would, and is not used.
//
// Third, followers apply whatever the leader reports as committed, and Raft counts the leader's
// copy of an entry before it is durable (logstore.Options.Ahead). The transport caps the commit
// index at the last entry on the leader's disk.
//
// Fourth, Raft handles heartbeats on a second goroutine, where a heartbeat from a newer term can
// change the term during an append or a vote (hashicorp/raft#695). The transport defers that change
// to the new leader's next RPC, which Raft handles on its main goroutine.
//
// Fifth, Raft's idle connections outlive a peer's process, and an election would fail on them. The
// transport resends an RPC whose connection turns out to be closed.
//
// Sixth, the transport reports the steps of an election to electionTiming.
type transport struct {
	*raft.NetworkTransport
	node  replica
	quiet time.Duration

	heartbeats sync.WaitGroup // those that Raft is handling

	mu        sync.Mutex
	lastEmpty map[raft.ServerID]emptyAppend
	stopping  bool // set by stopHeartbeats
}

// A replica is the part of Node that transport uses.
type replica interface {
	replicatesTo(id raft.ServerID, term uint64) bool // the node leads in term and id is a member
	staysIn(term uint64) bool                        // a leader of term would not change its term or role
	durable() uint64                                 // last log index on its disk

	preVote(id raft.ServerID, request func() (granted bool)) (counts bool) // runs a request for id's pre-vote
	vote(id raft.ServerID, request func())                                 // runs a request for id's vote
}

// An emptyAppend is the last AppendEntries call without entries that a follower accepted.
type emptyAppend struct {
	term, last, commit uint64
	response           raft.AppendEntriesResponse
	at                 time.Time
}

var _ raft.WithPreVote = (*transport)(nil)

func newTransport(layer raft.StreamLayer, logger hclog.Logger, quiet time.Duration, node replica) *transport {
	return &transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream:          layer,
			MaxPool:         transportPool,
			MaxRPCsInFlight: 1, // pipelining can wedge a follower after a disk stall, and would bypass AppendEntries
			Timeout:         transportTimeout,
			Logger:          logger,
		}),
		node:      node,
		quiet:     quiet,
		lastEmpty: make(map[raft.ServerID]emptyAppend),
	}
}

// SetHeartbeatHandler passes Raft only the heartbeats that would not change its term or role.
func (t *transport) SetHeartbeatHandler(answer func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(call raft.RPC) {
		if !t.beginHeartbeat() {
			call.Respond(nil, raft.ErrRaftShutdown)
			return
		}
		defer t.heartbeats.Done()
		if q, ok := call.Command.(*raft.AppendEntriesRequest); ok && !t.node.staysIn(q.Term) {
			call.Respond(&raft.AppendEntriesResponse{Term: q.Term}, nil) // respond without Success
			return
		}
		answer(call)
	})
}

func (t *transport) beginHeartbeat() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.stopping {
		t.heartbeats.Add(1)
	}
	return !t.stopping
}

// stopHeartbeats rejects new heartbeats and waits for those in progress. It must precede Raft's
// Shutdown, which does not wait for them. A heartbeat that overlaps the shutdown writes the term,
// and Raft panics if the log has been closed by then.
func (t *transport) stopHeartbeats() {
	t.mu.Lock()
	t.stopping = true
	t.mu.Unlock()
	t.heartbeats.Wait()
}

// resend calls send again while it fails on a connection that the peer has closed. Each failure discards
// one idle connection, so the last attempt dials. Raft's RPCs are safe to repeat.
func resend(send func() error) error {
	start := time.Now()
	for idle := transportPool; ; idle-- {
		err := send()
		_, cannotDial := errors.AsType[*fault.Error](err)
		if err == nil || cannotDial || idle == 0 || time.Since(start) >= transportTimeout {
			return err
		}
	}
}

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(id raft.ServerID, target raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) (err error) {
	t.node.vote(id, func() {
		err = resend(func() error { return t.NetworkTransport.RequestVote(id, target, q, a) })
	})
	return err
}

// RequestPreVote implements raft.WithPreVote.
func (t *transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, q *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse) (err error) {
	a.Granted = t.node.preVote(id, func() bool {
		err = resend(func() error { return t.NetworkTransport.RequestPreVote(id, target, q, a) })
		return err == nil && a.Granted
	})
	return err
}

// TimeoutNow implements raft.Transport.
func (t *transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, q *raft.TimeoutNowRequest, a *raft.TimeoutNowResponse) error {
	return resend(func() error { return t.NetworkTransport.TimeoutNow(id, target, q, a) })
}

// AppendEntries sends entries or a commit index to a follower, retrying while it is unreachable.
// Heartbeats, which have no commit index, do not wait for the follower, because Raft soon sends another.
func (t *transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	q.LeaderCommitIndex = min(q.LeaderCommitIndex, t.node.durable())
	send := func() error {
		return resend(func() error { return t.NetworkTransport.AppendEntries(id, target, q, a) })
	}
	switch {
	case len(q.Entries) > 0:
		return t.reach(id, q.Term, send)
	case q.LeaderCommitIndex == 0:
		return send()
	case t.cachedResponse(id, q, a):
		return nil
	}
	err := t.reach(id, q.Term, send)
	if err == nil && a.Success {
		t.mu.Lock()
		t.lastEmpty[id] = emptyAppend{term: q.Term, last: q.PrevLogEntry, commit: q.LeaderCommitIndex, response: *a, at: time.Now()}
		t.mu.Unlock()
	}
	return err
}

// cachedResponse reports whether the follower recently accepted an identical request. If so, it
// copies the cached response to a.
func (t *transport) cachedResponse(id raft.ServerID, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.lastEmpty[id]
	if last.term != q.Term || last.last != q.PrevLogEntry || last.commit != q.LeaderCommitIndex || time.Since(last.at) >= t.quiet {
		return false
	}
	*a = last.response
	return true
}

// InstallSnapshot makes one attempt to send a snapshot. Opening a snapshot reads the whole state,
// so a failure is returned to Raft only once the follower responds again.
func (t *transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, q *raft.InstallSnapshotRequest, a *raft.InstallSnapshotResponse, data io.Reader) error {
	err := t.NetworkTransport.InstallSnapshot(id, target, q, a, data)
	if err == nil {
		return nil
	}
	if state, ok := data.(io.Closer); ok {
		_ = state.Close() // Raft closes it again and also ignores the error
	}
	heartbeat := raft.AppendEntriesRequest{RPCHeader: q.RPCHeader, Term: q.Term}
	for t.node.replicatesTo(id, q.Term) && t.NetworkTransport.AppendEntries(id, target, &heartbeat, new(raft.AppendEntriesResponse)) != nil {
		time.Sleep(redial) // see reach
	}
	return err
}

// reach calls send until the follower is reachable or this node no longer replicates to it.
func (t *transport) reach(id raft.ServerID, term uint64, send func() error) error {
	for {
		err := send()
		if fault.Of(err) != fault.Unreachable || !t.node.replicatesTo(id, term) {
			return err
		}
		time.Sleep(redial) // short, because Raft's shutdown waits for it; replicatesTo then returns false
	}
}

// staysIn reports whether a message from the leader of term would leave Raft's term and role
// unchanged.
func (n *Node) staysIn(term uint64) bool {
	in := n.instance.Load()
	if in == nil {
		return false
	}
	now := in.raft.CurrentTerm()
	return term < now || term == now && in.raft.State() == raft.Follower
}

func (n *Node) durable() uint64 { return n.store.Durable() }

// replicatesTo reports whether this node leads in term and id is a member.
func (n *Node) replicatesTo(id raft.ServerID, term uint64) bool {
	in := n.instance.Load()
	return in != nil && in.raft.State() == raft.Leader && in.raft.CurrentTerm() == term &&
		slices.ContainsFunc(in.raft.GetConfiguration().Configuration().Servers, func(s raft.Server) bool { return s.ID == id })
}
