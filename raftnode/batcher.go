package raftnode

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
)

const (
	// maxEnvelopes limits the envelopes in flight between the queue and the state machine. Two
	// allow one to be written while the other is applied. A higher limit would only make each
	// envelope smaller.
	maxEnvelopes = 2

	enqueueTimeout = 10 * time.Second // long enough for Raft to accept an entry unless its disk has failed
)

// batcher packs queued commands into log entries, called envelopes.
//
// There is no batching delay. Whenever Raft can accept an entry, the waiting commands go into it.
// The next envelope fills while the log is being fsynced, so envelopes grow with load.
type batcher struct {
	metrics *Metrics

	mu      sync.Mutex
	waiting *sync.WaitGroup // envelopes in Raft; wait swaps it because new ones can arrive while it blocks
}

func newBatcher(metrics *Metrics) *batcher {
	return &batcher{metrics: metrics, waiting: new(sync.WaitGroup)}
}

// append submits one envelope to Raft. It returns once Raft has accepted the envelope, which
// happens when the log is ready for another write. Each command receives its result later, when the
// envelope is applied.
//
// done, if not nil, is called after the last result is delivered.
func (b *batcher) append(r *raft.Raft, stamp record.LogTime, batch []*pending, done func()) {
	if done == nil {
		done = func() {}
	}
	encoded := make([][]byte, len(batch))
	for i, p := range batch {
		encoded[i] = p.encoded
	}
	data, err := fsm.AppendEnvelope(stamp, encoded)
	if err == nil {
		err = failpoint.Eval("raftnode/propose")
	}
	if err != nil {
		completeAll(batch, commandResult{err: err})
		done()
		return
	}
	b.metrics.envelope.Observe(float64(len(batch)))
	start := time.Now()
	future := r.Apply(data, enqueueTimeout)
	b.await(func() {
		defer done()
		err := future.Error()
		if err != nil {
			completeAll(batch, appendFailure(err))
			return
		}
		b.metrics.observeCommit(time.Since(start))
		a, ok := future.Response().(applied)
		switch {
		case !ok:
			completeAll(batch, commandResult{err: fault.New(fault.Internal, "unexpected Raft response of type %T", future.Response()), unknown: true})
		case a.err != nil:
			completeAll(batch, commandResult{err: fault.New(fault.Unavailable, "this node has stopped: %w", a.err), unknown: true})
		case len(a.result) != len(batch):
			completeAll(batch, commandResult{err: fault.New(fault.Internal, "entry %d has %d results for %d commands", a.index, len(a.result), len(batch)), unknown: true})
		default:
			for i, p := range batch {
				o := a.result[i]
				p.result <- commandResult{outcome: o, index: cmp.Or(o.Index, a.index)}
			}
		}
	})
}

func (b *batcher) await(answer func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting.Go(answer)
}

// wait blocks until every envelope submitted before the call has completed. Raft completes all of
// them when it loses leadership.
func (b *batcher) wait() {
	b.mu.Lock()
	before := b.waiting
	b.waiting = new(sync.WaitGroup)
	b.mu.Unlock()
	before.Wait()
}

func completeAll(batch []*pending, a commandResult) {
	for _, p := range batch {
		p.result <- a
	}
}

// appendFailure converts an error from Raft's Apply into a result. Raft returns three errors only
// before it appends the entry. After any other error the entry may be in the log and may still
// commit, so the outcome is unknown.
func appendFailure(err error) commandResult {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return commandResult{err: fault.New(fault.NoLeader, "the leader changed: %w", err).After(retryNoLeader)}
	default:
		return commandResult{err: fault.New(fault.NoLeader, "leadership was lost: %w", err).After(retryNoLeader), unknown: true}
	}
}

// dispatch drains the queue until ctx is done. The leader appends the commands to its log, and
// other nodes forward them to the leader.
func (n *Node) dispatch(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.queue.filled:
		}
		n.drain(ctx)
	}
}

// drain sends batches until the queue holds too few commands for another batch.
func (n *Node) drain(ctx context.Context) {
	for {
		route, err := n.route(ctx)
		if err != nil {
			return
		}
		if !n.queue.has(route.flights.minBatchSize()) {
			return
		}
		batch := n.queue.take(route.maxCommands, route.maxBytes)
		if len(batch) == 0 {
			continue
		}
		route.flights.begin(len(batch))
		route.send(batch, func() { route.flights.end(len(batch)) })
	}
}

// route is the current destination for commands.
type route struct {
	maxCommands, maxBytes int
	flights               *inFlightBatches
	send                  func(batch []*pending, done func()) // calls done when the batch has completed
}

// route blocks until commands have a destination: the local log or a remote leader. If a proposer's
// context ends during the wait, the proposer removes its command from the queue.
func (n *Node) route(ctx context.Context) (*route, error) {
	for {
		moved := n.moved.wait()
		if e := n.leaderEpoch(); e != nil {
			return n.intoLog(e), nil
		}
		if leader, ok := n.remoteLeader(); ok {
			return n.toLeader(ctx, leader), nil
		}
		if wait.SleepOr(ctx, routeRetry, moved) != nil {
			return nil, ctx.Err()
		}
	}
}

func (n *Node) intoLog(e *epoch) *route {
	r := n.raft()
	b := n.batcher
	return &route{
		maxCommands: fsm.MaxEnvelopeCommands, maxBytes: fsm.MaxEnvelopeBytes - fsm.EnvelopeOverhead,
		flights: n.envelopes,
		send:    func(batch []*pending, done func()) { b.append(r, e.stamp(), batch, done) },
	}
}
