package ratelimit

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
)

// Peer operations (docs/format/peer.md). A node that does not support them enforces no limits, and
// neither requests nor grants leases.
var (
	opSend  = peer.Op[messageBatch, struct{}](peerop.LimitSend) // delivers an ordered batch of messages
	opUsage = peer.Op[usageRequest, []Use](peerop.LimitUsage)   // returns the top consumers of a limit
)

// Limits on message batches.
const (
	batchInterval = time.Millisecond // minimum interval between batches to one node
	maxBatch      = 4096
	maxQueued     = 2_000_000   // queue length at which the stream is reset
	sendTimeout   = time.Second // timeout for sending one batch
	pauseAfter    = 100 * time.Millisecond
)

// A messageBatch is one batch in the stream of messages from one node to another. Batches are sent
// one at a time. If the delivery of a batch is uncertain, the next batch starts a new stream.
type messageBatch struct {
	Stream   uint64    `cbor:"1,keyasint"`
	Messages []message `cbor:"2,keyasint,omitempty"`
}

// A stream identifies an incoming stream by sender process and stream number.
type stream struct {
	process record.ID
	number  uint64
}

// A link is the outgoing stream to another node.
type link struct {
	queued []message     // guarded by Limits.mu, as is broken
	broken bool          // drop messages until the machine is notified
	wake   chan struct{} // capacity 1
	stop   context.CancelFunc
}

// send queues m for delivery to a node. l.mu must be held.
func (l *Limits) send(to string, m message) {
	k := l.links[to]
	if k == nil || k.broken {
		return
	}
	if k.queued = append(k.queued, m); len(k.queued) > maxQueued {
		k.queued, k.broken = nil, true
	}
	wait.Wake(k.wake)
}

// maintainLinks maintains a link to each member, and announces this node to a leader that has not
// contacted it yet.
func (l *Limits) maintainLinks(ctx context.Context, all *supervise.Crew) {
	s := l.node.Status()
	members := slices.Sorted(slices.Values(slices.Concat(s.Voters, s.Replicas)))
	leader, _, _ := l.node.Leader()
	l.at(func(m *machine) {
		for name, k := range l.links {
			if !slices.Contains(members, name) {
				k.stop()
				delete(l.links, name)
			}
		}
		for _, name := range members {
			if name == l.c.Self || l.links[name] != nil {
				continue
			}
			ctx, stop := context.WithCancel(ctx)
			k := &link{wake: make(chan struct{}, 1), stop: stop}
			l.links[name] = k
			all.Go(func() { l.sendLoop(ctx, name, k) })
		}
		if !slices.Equal(members, m.members) || !slices.Equal(s.Voters, m.voters) {
			m.configure(m.rules, s.Voters, members)
		}
		if k := l.links[leader]; k != nil && m.leader != leader {
			wait.Wake(k.wake) // an empty batch announces this node
		}
	})
}

// sendLoop sends the messages queued on k until ctx is done.
func (l *Limits) sendLoop(ctx context.Context, to string, k *link) {
	number := uint64(time.Since(l.startedAt)) + 1
	for wait.For(ctx, k.wake) == nil {
		l.mu.Lock()
		n := min(len(k.queued), maxBatch)
		out := messageBatch{number, k.queued[:n:n]}
		k.queued = k.queued[n:]
		if len(k.queued) > 0 {
			wait.Wake(k.wake)
		} else {
			k.queued = nil
		}
		broken := k.broken
		l.mu.Unlock()
		var err error
		if !broken {
			sending, cancel := context.WithTimeout(ctx, sendTimeout)
			_, err = opSend.Call(sending, l.node, to, out)
			cancel()
		}
		if err == nil && !broken {
			_ = wait.Sleep(ctx, batchInterval)
			continue
		}
		number++
		l.at(func(m *machine) {
			k.queued, k.broken = nil, false
			m.streamReset(to)
		})
		l.log.Debug("cannot send rate limit updates to a node", "node", to, "err", err)
		_ = wait.Sleep(ctx, pauseAfter)
	}
}

// serve registers the handlers for peer operations.
func (l *Limits) serve() {
	l.node.Handle(opSend.ServedBy(func(_ context.Context, from peer.From, q messageBatch) (struct{}, error) {
		l.at(func(m *machine) {
			known := l.incoming[from.Node]
			if known.process == from.Process && q.Stream < known.number {
				return // late batch from a broken stream
			}
			if now := (stream{from.Process, q.Stream}); now != known {
				l.incoming[from.Node] = now
				m.streamReset(from.Node)
			}
			m.receive(from.Node, q.Messages)
		})
		return struct{}{}, nil
	}))
	l.node.Handle(opUsage.ServedBy(func(_ context.Context, _ peer.From, q usageRequest) ([]Use, error) {
		return l.usage(q)
	}))
}

// persistInterval is the interval at which quota usage is persisted.
const persistInterval = 5 * time.Second

// lead is the leader task. It grants leases and periodically persists quota usage.
func (l *Limits) lead(ctx context.Context, term raftnode.Term) error {
	view, _, err := l.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	var noted []record.Usage
	for u, err := range view.Usages(0) {
		if err != nil {
			view.Close()
			return err
		}
		noted = append(noted, u)
	}
	view.Close()
	if err := l.Load(ctx); err != nil { // remember needs the current rules
		return err
	}
	l.at(func(m *machine) {
		m.remember(noted)
		m.becomeLeader(uint64(term))
	})
	defer l.at(func(m *machine) { m.stop(uint64(term)) })
	tick := aligned.NewTicker(persistInterval)
	defer tick.Stop()
	for wait.For(ctx, tick.C) == nil {
		if err := l.persistUsage(ctx, term); err != nil && ctx.Err() == nil {
			l.log.Warn("cannot persist quota usage; will retry", "err", err)
		}
	}
	return nil
}

// persistUsage persists changes in quota usage to the Raft log.
func (l *Limits) persistUsage(ctx context.Context, term raftnode.Term) error {
	select {
	case l.persisting <- struct{}{}:
		defer func() { <-l.persisting }()
	case <-ctx.Done():
		return ctx.Err()
	}
	var put []record.Usage
	var drop []fsm.UsageID
	l.at(func(m *machine) { put, drop = m.takeDirtyUsage() })
	for len(put)+len(drop) > 0 {
		var c *fsm.NoteUsage
		c, put, drop = nextUsageBatch(put, drop)
		if _, err := l.node.Propose(ctx, raftnode.Request{Actor: l.c.Actor, Term: uint64(term), Command: c}); err != nil {
			l.at(func(m *machine) { m.restoreDirtyUsage(append(put, c.Put...), append(drop, c.Drop...)) })
			return err
		}
	}
	return nil
}
