package raftnode

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
)

const epochRetry = 100 * time.Millisecond

// epoch is a term in which this node leads and has applied its EpochStart command, so that it can
// do leader work.
//
// Log time advances from that command's timestamp by the monotonic clock, so wall clock jumps do
// not affect it. The monotonic clock stops while the machine is suspended, and watchClock corrects
// for that.
type epoch struct {
	term   uint64
	origin atomic.Pointer[logTimeSample]
}

// A logTimeSample pairs a log time with the local time at which it was current.
type logTimeSample struct {
	logTime record.LogTime
	at      time.Time // includes a monotonic clock reading
}

// now advances the sample by the monotonic clock.
func (s *logTimeSample) now() record.LogTime { return s.logTime.Add(time.Since(s.at)) }

// stamp returns the current log time.
func (e *epoch) stamp() record.LogTime { return e.origin.Load().now() }

// A leadershipPeriod lasts from when this node gains leadership until it loses it.
type leadershipPeriod struct {
	stop  context.CancelFunc
	ended chan struct{} // closed when all its work has stopped
}

// leadership handles Raft's leadership notifications. Raft blocks on the channel, so this loop only
// drains it. Each leadership period runs in a separate goroutine, which waits for the previous
// period to end.
func (n *Node) leadership(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	now := &leadershipPeriod{stop: func() {}, ended: make(chan struct{})}
	close(now.ended)
	for {
		select {
		case <-ctx.Done():
			now.stop()
			return
		case up := <-n.notify:
			now.stop()
			n.moved.fire()
			if up {
				now = n.beginLeadership(ctx, now, &running)
			}
		}
	}
}

// beginLeadership starts a leadership period that runs once before has ended.
func (n *Node) beginLeadership(ctx context.Context, before *leadershipPeriod, running *sync.WaitGroup) *leadershipPeriod {
	ctx, stop := context.WithCancel(ctx)
	t := &leadershipPeriod{stop: stop, ended: make(chan struct{})}
	running.Go(func() {
		defer close(t.ended)
		<-before.ended
		n.lead(ctx)
	})
	return t
}

// lead runs one term as leader. It logs EpochStart, then runs the leader tasks until ctx is done.
func (n *Node) lead(ctx context.Context) {
	r := n.raft()
	term := r.CurrentTerm()
	e, err := n.startEpoch(ctx, r, term)
	if err != nil {
		if ctx.Err() == nil {
			n.log.Warn("leadership ended before the epoch started", "term", term, "error", err)
		}
		return
	}
	n.epoch.Store(e)
	defer n.epoch.Store(nil)
	n.moved.fire()
	n.log.Info("leading", "term", term)
	n.metrics.elections.Inc()
	n.leaderTasks.run(ctx, Term(term))
}

// startEpoch appends EpochStart, retrying until it is applied in this term. A node that is unfit to
// lead tries to transfer leadership instead. Retries stop when the node loses leadership.
func (n *Node) startEpoch(ctx context.Context, r *raft.Raft, term uint64) (*epoch, error) {
	for ctx.Err() == nil {
		if err := n.checkCanLead(ctx); ctx.Err() != nil {
			break
		} else if err != nil {
			n.log.Warn("this node is not eligible to be the leader", "term", term, "reason", err)
			if err := n.transferLeadership(ctx, ""); err != nil {
				n.log.Warn("cannot transfer leadership", "term", term, "error", err)
			}
		} else if e, err := n.logEpoch(ctx, r, term); err == nil {
			return e, nil
		} else if r.State() != raft.Leader || r.CurrentTerm() != term {
			return nil, err
		}
		if err := wait.Sleep(ctx, epochRetry); err != nil {
			return nil, err
		}
	}
	return nil, ctx.Err()
}

// checkCanLead returns an error if this node must give up leadership.
func (n *Node) checkCanLead(ctx context.Context) error {
	if err := n.health.diverged(); err != nil {
		return err
	}
	if n.voterHasMoreSpace(ctx, n.disk.level()) {
		return fault.New(fault.Unavailable, "the disk is almost full")
	}
	for n.clockPending() { // a single forward jump in log time would permanently expire everything
		if err := wait.Sleep(ctx, routeRetry); err != nil {
			return err
		}
	}
	if n.voterHasBetterClock(ctx) {
		return fault.New(fault.Unavailable, "the clock is wrong")
	}
	return nil
}

// logEpoch appends EpochStart and waits until it is applied.
func (n *Node) logEpoch(ctx context.Context, r *raft.Raft, term uint64) (*epoch, error) {
	stamp := max(n.epochTime(), n.fsm.Meta().LogTime)
	since := time.Now()
	a := n.logDirect(ctx, r, stamp, n.internalProposal(term, &fsm.EpochStart{
		Node: n.cfg.Node, Process: n.ident.process, Binary: n.cfg.Binary, Supports: fsm.MaxVersion,
	}))
	if a.err != nil {
		return nil, a.err
	}
	if err := a.outcome.Err(); err != nil {
		return nil, err
	}
	if meta := n.fsm.Meta(); meta.Term != term {
		return nil, fault.New(fault.Fenced, "term %d ended before its epoch started", term)
	}
	e := &epoch{term: term}
	e.origin.Store(&logTimeSample{a.outcome.Time, since})
	n.recordClockOffset(ctx, e) // before any change gets a date
	return e, nil
}

// internalProposal wraps a command that the node issues on its own behalf. The proposal has no
// producer, because these commands are harmless if applied twice.
func (n *Node) internalProposal(term uint64, c fsm.Command) *fsm.Proposal {
	return &fsm.Proposal{Actor: n.actor(), Term: term, Command: c}
}

// actor returns the principal that represents this node.
func (n *Node) actor() record.Principal {
	return record.Principal{Issuer: record.NodeIssuer, Subject: n.cfg.Node}
}

// logDirect appends one command in a separate envelope, bypassing the queue, and waits for the
// result.
func (n *Node) logDirect(ctx context.Context, r *raft.Raft, stamp record.LogTime, p *fsm.Proposal) commandResult {
	encoded, err := fsm.EncodeProposal(p)
	if err != nil {
		return commandResult{err: err}
	}
	one := newPending(ctx, flowOf(p), encoded)
	n.batcher.append(r, stamp, []*pending{one}, nil)
	select {
	case a := <-one.result:
		return a
	case <-ctx.Done():
		return commandResult{err: ctx.Err(), unknown: true}
	}
}

// leaderEpoch returns the current epoch, or nil if this node is not the leader or its epoch has not
// started.
func (n *Node) leaderEpoch() *epoch {
	e := n.epoch.Load()
	if e == nil {
		return nil
	}
	if r := n.raft(); r.State() != raft.Leader || r.CurrentTerm() != e.term {
		return nil
	}
	return e
}

// notLeading returns the error for a leader-only request that this node cannot serve.
func (n *Node) notLeading() error {
	node, _, ok := n.Leader()
	switch {
	case !ok:
		return fault.New(fault.NoLeader, "no leader is known").After(retryNoLeader)
	case node == n.cfg.Node:
		return fault.New(fault.NoLeader, "this node has just become leader and is not ready").After(retryNoLeader)
	default:
		return fault.New(fault.NoLeader, "the leader is %s", node).WithDetail("leader", node).After(retryNoLeader)
	}
}

// isContext reports whether err is a context cancellation or deadline error.
func isContext(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}
