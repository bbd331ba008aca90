package raftnode

import (
	"cmp"
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/internal/wait"
)

const (
	retryOverloaded = time.Second            // retry delay suggested to callers under overload
	retryNoLeader   = 500 * time.Millisecond // retry delay suggested to callers when there is no leader
	routeRetry      = 20 * time.Millisecond  // between leader lookups, absent a change notification
	proposeRetry    = 10 * time.Millisecond  // between attempts to submit a command
)

// Propose appends a command to the log, forwarding it to the leader if necessary, and returns once
// it is applied. It is safe for concurrent use.
//
// If the state machine rejects the command, Propose returns both the Receipt and one of the errors
// listed in docs/internals/raft-commands.md. Any other error comes with a zero Receipt. NoLeader, Overloaded,
// Unavailable, Invalid, TooLarge and Timeout mean that the command was not applied and never will
// be. OutcomeUnknown means that ctx ended while the command may have been in flight. Until ctx
// ends, an attempt with an unknown outcome is retried with the same sequence number, so the command
// is applied at most once.
func (n *Node) Propose(ctx context.Context, r Request) (Receipt, error) {
	p := &fsm.Proposal{
		Scope: r.Scope, Actor: r.Actor, RequestID: r.RequestID,
		Term: r.Term, Idempotency: r.Idempotency, Command: r.Command,
	}
	err := n.admit(ctx, p)
	if err == nil && r.Term != 0 { // leader tasks choose by the wall clock what expires
		err = n.clockErr()
	}
	if err == nil && !fsm.AllowedBelowMinVersion(r.Command) { // not in admit, which also sees the commands of other nodes
		err = n.AwaitVersion(ctx)
	}
	if err != nil {
		n.metrics.countRejected(err)
		return Receipt{}, err
	}
	if fsm.HasRows(r.Command) && n.ClusterVersion() >= fsm.AuditSince { // members of version 1 cannot decode an Origin
		p.Origin = r.Origin
	}
	t, err := n.producer.begin(ctx, flowOf(p))
	if err != nil {
		err = n.notProposed(err)
		n.metrics.countRejected(err)
		return Receipt{}, err
	}
	defer n.producer.end(t)
	p.Producer, p.Sequence, p.Acked = t.producer, t.sequence, t.acked
	encoded, err := fsm.EncodeProposal(p)
	if err != nil {
		return Receipt{}, err
	}
	waiting := trace.Wait(ctx, "a majority to have its write")
	a := n.submit(ctx, flowOf(p), encoded)
	waiting.End()
	if a.err != nil {
		n.metrics.countRejected(a.err)
		return Receipt{}, a.err
	}
	if a.outcome.Kind == fault.OutcomeUnknown {
		n.handleProducerRejection(t.producer)
	}
	return Receipt{Outcome: a.outcome, Index: a.index, Timeline: n.Timeline()}, a.outcome.Err()
}

// admit returns an error if the proposal cannot be accepted now. It runs before the proposal is
// appended or forwarded.
func (n *Node) admit(ctx context.Context, p *fsm.Proposal) error {
	if err := n.serving(); err != nil {
		return err
	}
	if p.Command == nil {
		return fault.New(fault.Invalid, "the request has no command")
	}
	if n.health.readOnly.Load() {
		return fault.New(fault.Unavailable, "the cluster is read-only: the state digests of its nodes differ and no majority agrees").
			WithHint("compare `mcpraft status` on all nodes, then recover from a backup or from the node with the correct state")
	}
	if err := n.allSupport(ctx, p); err != nil {
		return err
	}
	if err := n.Room(); err != nil && fsm.Grows(p.Command) {
		return err
	}
	return errApplyBehind(n.committed(n.raft()), n.fsm.Meta().Index, n.stalled.Load())
}

// Room returns an Overloaded error if the disk is too full to accept new data, and nil otherwise.
func (n *Node) Room() error {
	if n.disk.level() == diskOK {
		return nil
	}
	return fault.New(fault.Overloaded, "the disk of node %s is almost full: only deletes and administrative changes are accepted", n.cfg.Node).
		WithHint("free up disk space on that node").After(10 * time.Second)
}

// maxApplyLag limits the committed entries waiting to be applied. Raft itself blocks, even for
// elections, once 128 batches of 64 entries are waiting.
const maxApplyLag = 512

// errApplyBehind returns an Overloaded error while the state machine cannot keep up with the log.
func errApplyBehind(commit, applied uint64, stalled bool) error {
	if commit > applied+maxApplyLag {
		return fault.New(fault.Overloaded, "%d committed entries are waiting to be applied, the limit is %d", commit-applied, maxApplyLag).After(retryOverloaded)
	}
	if stalled {
		return fault.New(fault.Overloaded, "the state machine is waiting for the disk").After(retryOverloaded)
	}
	return nil
}

// submit sends one command, retrying until it has a definite result or ctx is done.
func (n *Node) submit(ctx context.Context, f flow, encoded []byte) commandResult {
	unknown := false
	for {
		a := n.attempt(ctx, f, encoded)
		unknown = unknown || a.unknown
		switch {
		case a.err == nil:
			return a
		case ctx.Err() != nil || n.closing.Err() != nil:
			return commandResult{err: n.abandoned(ctx, unknown, a.err)}
		case !unknown && !retryable(a.err):
			return a
		}
		if wait.Sleep(ctx, proposeRetry) != nil {
			return commandResult{err: n.abandoned(ctx, unknown, a.err)}
		}
	}
}

// attempt enqueues one command and waits for its result.
func (n *Node) attempt(ctx context.Context, f flow, encoded []byte) commandResult {
	p := newPending(ctx, f, encoded)
	if err := n.queue.push(p); err != nil {
		return commandResult{err: err}
	}
	return n.await(p, func() error { return cmp.Or(ctx.Err(), errStopping()) })
}

// await waits for the result of the enqueued command p. If p's context ends or the node closes
// first, await removes p from the queue and returns the error from gone. The outcome is unknown if
// p had already left the queue.
func (n *Node) await(p *pending, gone func() error) commandResult {
	select {
	case a := <-p.result:
		return a
	case <-p.ctx.Done():
	case <-n.closing.Done():
	}
	if n.queue.remove(p) {
		return commandResult{err: gone()}
	}
	select {
	case a := <-p.result: // the result arrived just in time
		return a
	default:
		return commandResult{err: gone(), unknown: true}
	}
}

// retryable reports whether a command that was definitely not appended may reach a leader on a
// retry.
func retryable(err error) bool {
	switch fault.Of(err) {
	case fault.NoLeader, fault.Unreachable:
		return true
	default:
		return false
	}
}

// abandoned returns the error for a command whose proposer has stopped waiting.
func (n *Node) abandoned(ctx context.Context, unknown bool, last error) error {
	if unknown {
		return fault.New(fault.OutcomeUnknown, "the request ended before it was known whether the change was applied").
			WithHint("read the record before trying again")
	}
	if ctx.Err() == nil {
		return errStopping()
	}
	if last != nil && !isContext(last) && fault.Of(last) == fault.NoLeader {
		return last
	}
	return n.notProposed(ctx.Err())
}

// notProposed returns the error for a command that never left this node.
func (n *Node) notProposed(err error) error {
	if !isContext(err) {
		return err
	}
	if _, _, ok := n.Leader(); !ok {
		return fault.New(fault.NoLeader, "no leader was found before the request ended; nothing was changed").After(retryNoLeader)
	}
	return fault.New(fault.Timeout, "the request ended before the change was proposed; nothing was changed")
}

func errStopping() error {
	return fault.New(fault.Unavailable, "this node is stopping").WithHint("send the request to another node").After(retryNoLeader)
}
