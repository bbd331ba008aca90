package raftnode

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

const (
	confirmTimeout = 5 * time.Second        // for one confirmation, including retries
	termTimeout    = 500 * time.Millisecond // for the voters to report their terms
)

// Read returns a view of the local replica that meets the consistency requirements in o. The caller
// must close the view. Read is safe for concurrent use.
//
// It returns Stale, with the measured lag, if the replica is not fresh enough, NoLeader if a
// linearizable read finds no leader before ctx is done, and Unavailable if the node is not serving.
func (n *Node) Read(ctx context.Context, o ReadOptions) (*fsm.View, ReadInfo, error) {
	if err := n.serving(); err != nil {
		return nil, ReadInfo{}, err
	}
	index := o.MinIndex
	if o.Committed && index > n.raft().LastIndex() {
		n.withdrawal.missed.observe(index, n.Staleness() > maxLag)
	}
	if o.Mode == Linearizable {
		p, err := n.confirmed(ctx)
		if err != nil {
			return nil, ReadInfo{}, noConfirmation(ctx, err)
		}
		index = max(index, p.index)
	}
	if err := n.waitApplied(ctx, index); err != nil {
		return nil, ReadInfo{}, err
	}
	staleness, err := n.measured(ctx, o) // measure after the wait, which may have been long
	if err != nil {
		return nil, ReadInfo{}, err
	}
	view, err := n.fsm.View()
	if err != nil {
		return nil, ReadInfo{}, err
	}
	meta := view.Meta()
	if meta.Index < index {
		view.Close()
		return nil, ReadInfo{}, fault.New(fault.Stale, "the view is at index %d, not yet at %d", meta.Index, index)
	}
	n.metrics.reads[o.Mode].Inc()
	return view, ReadInfo{Mode: o.Mode, Index: meta.Index, Timeline: meta.Timeline, Staleness: staleness}, nil
}

// measured returns an upper bound on the replica's staleness, or an error if it exceeds what o
// allows.
func (n *Node) measured(ctx context.Context, o ReadOptions) (time.Duration, error) {
	switch o.Mode {
	case Linearizable:
		return 0, nil
	case Bounded:
		return n.bounded(ctx, orDefault(o.MaxStaleness, DefaultMaxStaleness))
	case Any:
		return n.Staleness(), nil
	default:
		return 0, fault.New(fault.Invalid, "read mode %d is unknown", o.Mode)
	}
}

// confirmed returns a confirmedIndex no older than the call. A round that finds no leader fails
// after confirmTimeout, and is retried until ctx is done.
func (n *Node) confirmed(ctx context.Context) (confirmedIndex, error) {
	defer trace.Wait(ctx, "the leader to confirm its read").End()
	for {
		p, err := n.confirm.point(ctx)
		outOfTime := isContext(err) // the round timed out, unless ctx is done
		if err == nil || ctx.Err() != nil || !retryable(err) && !outOfTime {
			return p, err
		}
	}
}

// waitApplied blocks until index is applied. It waits even for an index beyond the local log, which
// may belong to a write that this node has not received yet.
func (n *Node) waitApplied(ctx context.Context, index uint64) error {
	err := n.machine.waits.wait(ctx, index)
	if err == nil || !isContext(err) {
		return err
	}
	return fault.New(fault.Stale, "this replica is at index %d and did not reach %d in time", n.fsm.Meta().Index, index).
		WithHint("try another node, or try again later").After(retryNoLeader)
}

func noConfirmation(ctx context.Context, err error) error {
	if ctx.Err() == nil || !isContext(err) {
		return err
	}
	return errNotConfirmed()
}

func errNotConfirmed() error {
	return fault.New(fault.NoLeader, "no leader confirmed the read in time").After(retryNoLeader)
}

// A confirmedIndex is a read index that a quorum has confirmed. A read at index sees every write
// that was acknowledged before at.
type confirmedIndex struct {
	at    time.Time
	index uint64
}

// confirmer batches read confirmations. Readers that arrive during one round share the next, so
// only one network round is in flight regardless of the number of readers.
type confirmer struct {
	ask   func(ctx context.Context) (index uint64, err error)
	start chan struct{} // capacity 1; signals that next is ready to run
	ended chan struct{} // closed when run has returned

	mu   sync.Mutex
	next *round // the round not yet started; nil if no reader is waiting
}

type round struct {
	done  chan struct{}
	point confirmedIndex
	err   error
}

func newConfirmer(ask func(context.Context) (uint64, error)) *confirmer {
	return &confirmer{ask: ask, start: make(chan struct{}, 1), ended: make(chan struct{})}
}

// point returns a confirmedIndex whose confirmation started after the call.
func (c *confirmer) point(ctx context.Context) (confirmedIndex, error) {
	c.mu.Lock()
	if c.next == nil {
		c.next = &round{done: make(chan struct{})}
		wait.Wake(c.start)
	}
	r := c.next
	c.mu.Unlock()
	select {
	case <-r.done:
		return r.point, r.err
	case <-ctx.Done():
		return confirmedIndex{}, ctx.Err()
	case <-c.ended:
		return confirmedIndex{}, errStopping()
	}
}

// run executes rounds one at a time, whenever readers are waiting, until ctx is done.
func (c *confirmer) run(ctx context.Context) {
	defer close(c.ended)
	for {
		select {
		case <-c.start:
		case <-ctx.Done():
			return
		}
		runtime.Gosched() // let runnable readers join this round
		c.mu.Lock()
		r := c.next
		c.next = nil
		c.mu.Unlock()
		if r == nil {
			continue
		}
		round, cancel := context.WithTimeout(ctx, confirmTimeout)
		r.point.at = time.Now()
		r.point.index, r.err = c.ask(round)
		cancel()
		close(r.done)
	}
}

// readIndex gets a confirmed read index from the leader. Unless quiet is set, it retries during
// leadership changes.
func (n *Node) readIndex(ctx context.Context, quiet bool) (uint64, error) {
	for {
		index, err := n.tryReadIndex(ctx, quiet)
		if err == nil || !retryable(err) || quiet {
			return index, err
		}
		moved := n.moved.wait()
		if wait.SleepOr(ctx, routeRetry, moved) != nil {
			return 0, err
		}
	}
}

func (n *Node) tryReadIndex(ctx context.Context, quiet bool) (uint64, error) {
	if n.leaderEpoch() != nil {
		return n.leaderIndex(ctx, peerTerm{}, quiet)
	}
	leader, ok := n.remoteLeader()
	if !ok {
		return 0, n.notLeading()
	}
	asking, stop := n.whileLeading(ctx, leader)
	defer stop()
	a, err := opReadIndex.Call(asking, n.port, leader, readIndexRequest{Term: n.raft().CurrentTerm(), Quiet: quiet})
	if err != nil && (ctx.Err() == nil || !isContext(err)) && fault.Of(err) != fault.Unavailable {
		err = fault.New(fault.NoLeader, "the leader did not confirm the read: %w", err).After(retryNoLeader)
	}
	return a.Index, err
}

// peerTerm is the term that a node reported in its read index request.
type peerTerm struct {
	id   raft.ServerID // empty for a local read
	term uint64
}

func (n *Node) serveReadIndex(ctx context.Context, from peer.From, q readIndexRequest) (readIndexResponse, error) {
	e := n.leaderEpoch()
	if e == nil {
		return readIndexResponse{}, n.notLeading()
	}
	index, err := n.leaderIndex(ctx, peerTerm{id: peer.ServerID(from.Node, from.Disk), term: q.Term}, q.Quiet)
	return readIndexResponse{Index: index, Term: e.term}, err
}

// leaderIndex returns an index that reflects every write acknowledged before the call.
//
// It samples the commit index first and then verifies that there was no newer leader. A voter that
// reports exactly this term has not voted in a later one, so a majority of such voters rules out a
// newer leader. The epoch has started, so every committed entry reaches the state machine and can
// be waited for.
//
// asker is the requesting node and its term. With three voters, asker and the leader already form a
// majority.
func (n *Node) leaderIndex(ctx context.Context, asker peerTerm, quiet bool) (uint64, error) {
	e := n.leaderEpoch()
	if e == nil || n.transferring.Load() {
		return 0, n.notLeading()
	}
	r := n.raft()
	index := n.committed(r)
	if !n.quorumOfTerm(ctx, r, e.term, asker) {
		if quiet {
			return 0, fault.New(fault.NoLeader, "a majority of the voters did not confirm term %d", e.term)
		}
		var err error
		if index, err = n.loggedIndex(ctx, r, e); err != nil {
			return 0, err
		}
	}
	if now := n.leaderEpoch(); now != e || n.transferring.Load() {
		return 0, n.notLeading()
	}
	return index, nil
}

// committed returns the commit index, capped at the last entry on the local disk. Raft's commit
// index can be higher while the leader's own write is in progress.
func (n *Node) committed(r *raft.Raft) uint64 { return min(r.CommitIndex(), n.durable()) }

// quorumOfTerm reports whether a majority of the voters, counting this node and asker, is in term.
// It returns as soon as it has that majority.
func (n *Node) quorumOfTerm(ctx context.Context, r *raft.Raft, term uint64, asker peerTerm) bool {
	voters := votersOf(r)
	self := raft.ServerID(n.ident.serverID())
	need, have := len(voters)/2+1, 0
	var ask []raft.ServerID
	for _, id := range voters {
		switch {
		case id == self || id == asker.id && asker.term == term:
			have++
		default:
			ask = append(ask, id)
		}
	}
	if have >= need {
		return true
	}
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithTimeout(ctx, termTimeout)
	defer cancel() // runs before Wait, to cancel calls that are no longer needed
	answers := make(chan bool, len(ask))
	for _, id := range ask {
		calls.Go(func() {
			_, disk, _ := splitServerID(string(id))
			a, err := callVoter(ctx, n, id, opTerm, empty{})
			answers <- err == nil && a.Term == term && a.Disk == disk
		})
	}
	for range ask {
		if <-answers {
			have++
		}
		if have >= need {
			return true
		}
	}
	return false
}

// loggedIndex confirms leadership by logging a command, which succeeds only under the leader of its
// term. It is the fallback when the voters do not respond to peer RPCs.
func (n *Node) loggedIndex(ctx context.Context, r *raft.Raft, e *epoch) (uint64, error) {
	n.metrics.loggedReads.Inc()
	a := n.logDirect(ctx, r, e.stamp(), n.internalProposal(e.term, &fsm.EpochStart{
		Node: n.cfg.Node, Process: n.ident.process, Binary: n.cfg.Binary, Supports: fsm.MaxVersion,
	}))
	if a.err != nil {
		return 0, a.err
	}
	if a.outcome.Kind == fault.Fenced { // this node was reelected in a later term, so the caller can retry
		return 0, fault.New(fault.NoLeader, "the leader changed: %w", a.outcome.Err()).After(retryNoLeader)
	}
	return a.index, a.outcome.Err()
}

// votersOf returns the voters in the latest configuration.
func votersOf(r *raft.Raft) []raft.ServerID {
	var ids []raft.ServerID
	for _, s := range r.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// callVoter calls the node named in id. That node may have a different disk by now, so responses
// include the disk ID where it matters.
func callVoter[Q, A any](ctx context.Context, n *Node, id raft.ServerID, op peer.Op[Q, A], q Q) (A, error) {
	node, _, ok := splitServerID(string(id))
	if !ok {
		var a A
		return a, fault.New(fault.Internal, "server id %q is not of the form node/disk", id)
	}
	return op.Call(ctx, n.port, node, q)
}
