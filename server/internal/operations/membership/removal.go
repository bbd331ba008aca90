package membership

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/peerop"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/placement"
)

// opDrain drains a node before its removal (docs/format/peer.md).
var opDrain = peer.Op[drainRequest, struct{}](peerop.Drain)

const (
	balancerDelay  = 5 * time.Second  // for load balancers to notice a failing readiness check
	maxDrainWait   = 25 * time.Second // the longest admin operation
	removalReserve = 3 * time.Second  // of a request's time, for the removal itself
	drainCallSlack = time.Second      // for a drain request and its response to travel
	drainPoll      = 50 * time.Millisecond

	// removalGrace is how long a drained node remains unready. A removed node learns of its removal
	// sooner, and any other node then returns to the load balancer.
	removalGrace = 15 * time.Second
)

type drainRequest struct {
	Millis int64 `cbor:"1,keyasint,omitempty"` // the time limit; 0 ends an earlier drain
}

// Config holds what a drain of this node needs.
type Config struct {
	Node      *raftnode.Node
	Self      string
	Drain     time.Duration // the wait for calls in flight
	Placement *placement.Placement
	Upstreams interface {
		PauseProcesses(time.Duration)
		HandOver(ctx context.Context, busy func() bool)
	}
	Running func() int // returns the number of requests in flight
	Logger  *slog.Logger
}

// Membership adapts the node to the admin API. It drains a running node before it removes the node.
type Membership struct {
	*raftnode.Node
	c      Config
	drains atomic.Int64 // running drains of this node
}

// New returns a Membership, and serves the drain requests of other nodes.
func New(c Config) *Membership {
	m := &Membership{Node: c.Node, c: c}
	c.Node.Handle(opDrain.ServedBy(m.serveDrain))
	return m
}

// Remove removes node even if the drain fails, because the node can be hung or run an older release.
func (m *Membership) Remove(ctx context.Context, node string) error {
	if !m.shouldDrain(ctx, node) {
		return m.Node.Remove(ctx, node)
	}
	wait := maxDrainWait
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)-removalReserve)
	}
	if wait > 0 {
		m.drain(ctx, node, wait)
	}
	err := ctx.Err()
	if err == nil {
		err = m.Node.Remove(ctx, node)
	}
	if err != nil && fault.Of(err) != fault.OutcomeUnknown && fault.Of(err) != fault.NotFound {
		m.drain(context.WithoutCancel(ctx), node, 0)
	}
	return err
}

// RemoveAtOnce removes node without a drain, which a compromised node could prolong.
func (m *Membership) RemoveAtOnce(ctx context.Context, node string) error {
	return m.Node.Remove(ctx, node)
}

// shouldDrain reports whether node responds, and the cluster is likely to accept its removal.
func (m *Membership) shouldDrain(ctx context.Context, node string) bool {
	members, err := m.Node.Members(ctx)
	return err == nil && m.CanRemove(ctx, node) == nil &&
		slices.ContainsFunc(members, func(s raftnode.MemberStatus) bool { return s.Node == node && s.Reachable })
}

func (m *Membership) drain(ctx context.Context, node string, wait time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, wait+drainCallSlack)
	defer cancel()
	q := drainRequest{Millis: wait.Milliseconds()}
	var err error
	if node == m.c.Self {
		_, err = m.serveDrain(ctx, peer.From{}, q)
	} else {
		_, err = opDrain.Call(ctx, m, node, q)
	}
	if err != nil {
		m.c.Logger.Warn("cannot drain a node before its removal", "member", node, "err", err)
	}
}

// serveDrain makes this node unready, and returns when load balancers have noticed and its calls have
// ended. The node rejects no request, and becomes ready again unless it is removed.
func (m *Membership) serveDrain(ctx context.Context, _ peer.From, q drainRequest) (struct{}, error) {
	if q.Millis <= 0 {
		if m.drains.Load() == 0 {
			m.leave(0)
		}
		return struct{}{}, nil
	}
	wait := min(time.Duration(min(q.Millis, maxDrainWait.Milliseconds()))*time.Millisecond, balancerDelay+m.c.Drain)
	m.c.Logger.Info("draining before the removal from the cluster", "limit", wait.String())
	m.drains.Add(1)
	var ending sync.Once
	end := func(d time.Duration) {
		ending.Do(func() {
			if m.drains.Add(-1) == 0 { // otherwise another removal still needs the drain
				m.leave(d)
			}
		})
	}
	m.Leave(wait + removalGrace)
	m.c.Placement.Pause(wait + removalGrace)                               // this node's processes can still restart
	defer context.AfterFunc(ctx, func() { end(0) })()                      // also during the handover
	calls, cancel := context.WithTimeout(context.WithoutCancel(ctx), wait) // a canceled handoff would end calls
	defer cancel()
	pause := func(d time.Duration) bool {
		select {
		case <-time.After(d):
			return true
		case <-calls.Done():
		case <-ctx.Done():
		}
		return false
	}
	busy := func() bool { return m.c.Running() > 0 }
	if pause(min(balancerDelay, wait*2/3)) {
		// A removed node loses its lease and stops its processes, which also serve the other nodes.
		if own, err := m.c.Placement.Own(); err != nil || len(own) > 0 {
			m.c.Logger.Info("handing over stdio servers and held connections")
			m.c.Upstreams.PauseProcesses(wait + removalGrace)
			if ctx.Err() == nil {
				m.c.Upstreams.HandOver(calls, busy)
			} else if m.drains.Load() == 0 { // the interruption can have preceded the pause
				m.c.Upstreams.PauseProcesses(0)
			}
		}
	}
	for busy() {
		if !pause(drainPoll) {
			break
		}
	}
	if err := ctx.Err(); err != nil {
		end(0)
		return struct{}{}, err
	}
	end(removalGrace)
	return struct{}{}, nil
}

// leave diverts requests and new processes to the other nodes for the time d.
func (m *Membership) leave(d time.Duration) {
	m.Leave(d)
	m.c.Placement.Pause(d)
	m.c.Upstreams.PauseProcesses(d)
}
