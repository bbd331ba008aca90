package membership

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/upstreams/placement"
)

// opDrain drains a node before its removal or restart (docs/format/peer.md).
var opDrain = peer.Op[drainRequest, struct{}](peerop.Drain)

const (
	balancerDelay  = 5 * time.Second  // for load balancers to notice a failing readiness check
	maxDrainWait   = 25 * time.Second // the longest admin operation
	removalReserve = 3 * time.Second  // of a request's time, for the removal itself
	drainCallSlack = time.Second      // for a drain request and its response to travel
	drainPoll      = 50 * time.Millisecond
	maxDrains      = 3 // for one removal

	// removalGrace is how long a drained node remains unready. A removed node learns of its removal
	// sooner, and any other node then returns to the load balancer.
	removalGrace = 15 * time.Second

	// restartGrace is the same for a restart, whose command can do other work first.
	restartGrace = 2 * time.Minute
)

type drainRequest struct {
	Millis  int64 `cbor:"1,keyasint,omitempty"` // the time limit; 0 ends an earlier drain
	Restart bool  `cbor:"2,keyasint,omitempty"` // the node retains its processes, which its shutdown hands over
}

// Processes are the stdio servers and held connections of this node.
type Processes interface {
	PauseProcesses(time.Duration)
	HandOver(ctx context.Context, busy func() bool)
}

// Config holds the options of a drain of this node.
type Config struct {
	Self   string
	Drain  time.Duration // the wait for calls in flight
	Logger *slog.Logger
}

// Membership adapts the node to the admin API. It drains a running node before it removes the node.
type Membership struct {
	*raftnode.Node
	placement *placement.Placement
	processes Processes
	running   func() int
	c         Config
	drains    atomic.Int64 // running drains of this node
}

// New returns a Membership, and serves the drain requests of other nodes.
// running returns the number of requests in flight.
func New(node *raftnode.Node, p *placement.Placement, processes Processes, running func() int, c Config) *Membership {
	m := &Membership{Node: node, placement: p, processes: processes, running: running, c: c}
	node.Handle(opDrain.ServedBy(m.serveDrain))
	return m
}

// Remove drains node, calls vacate, and removes the node unless vacate fails. It continues if the drain fails, because
// the node can be hung. limit is the time for a drain and the removal, without vacate.
func (m *Membership) Remove(ctx context.Context, node string, limit time.Duration, vacate func(context.Context) error) error {
	step, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if !m.shouldDrain(step, node) {
		return m.Node.Remove(step, node)
	}
	err := m.drainAndVacate(ctx, node, limit, vacate)
	if err == nil {
		removal, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		err = m.Node.Remove(removal, node)
	}
	if err != nil && fault.Of(err) != fault.OutcomeUnknown && fault.Of(err) != fault.NotFound {
		m.tryDrain(context.WithoutCancel(ctx), node, 0)
	}
	return err
}

// drainAndVacate repeats the drain if vacate has outlasted it, because processes can then start on the node again.
func (m *Membership) drainAndVacate(ctx context.Context, node string, limit time.Duration, vacate func(context.Context) error) error {
	for range maxDrains {
		if wait := min(drainTime(ctx), limit-removalReserve); wait > 0 {
			m.tryDrain(ctx, node, wait)
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		drained := time.Now()
		if err := vacate(ctx); err != nil {
			return err
		}
		if time.Since(drained) < removalGrace-removalReserve {
			return nil
		}
	}
	return fault.New(fault.Conflict, "cannot remove node %s: its processes have written new files during %d drains", node, maxDrains).
		WithHint("nothing is lost; repeat the command")
}

func (m *Membership) tryDrain(ctx context.Context, node string, wait time.Duration) {
	if err := m.drain(ctx, node, drainRequest{Millis: wait.Milliseconds()}); err != nil {
		m.c.Logger.Warn("cannot drain a node before its removal", "member", node, "err", err)
	}
}

// drainTime returns how long a drain can take within the request ctx.
func drainTime(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(maxDrainWait, time.Until(deadline)-removalReserve)
	}
	return maxDrainWait
}

// DrainForRestart drains node, or ends its drain. It does nothing if no other member can take the traffic.
func (m *Membership) DrainForRestart(ctx context.Context, node string, cancel bool) error {
	status := m.Status()
	switch nodes := slices.Concat(status.Voters, status.Replicas); {
	case !slices.Contains(nodes, node):
		return fault.New(fault.NotFound, "node %s is not a member", node).WithHint("to list the members, run: mcpraft status")
	case len(nodes) == 1:
		return nil
	case cancel:
		return m.drain(ctx, node, drainRequest{})
	}
	return m.drain(ctx, node, drainRequest{Millis: max(drainTime(ctx), time.Second).Milliseconds(), Restart: true})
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

func (m *Membership) drain(ctx context.Context, node string, q drainRequest) (err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(q.Millis)*time.Millisecond+drainCallSlack)
	defer cancel()
	if node == m.c.Self {
		_, err = m.serveDrain(ctx, peer.From{}, q)
	} else {
		_, err = opDrain.Call(ctx, m, node, q)
	}
	return err
}

// serveDrain makes this node unready, and returns when load balancers have noticed and its calls have
// ended. The node rejects no request, and becomes ready again unless it is removed or restarted.
func (m *Membership) serveDrain(ctx context.Context, _ peer.From, q drainRequest) (struct{}, error) {
	if q.Millis <= 0 {
		if m.drains.Load() == 0 {
			m.leave(0)
		}
		return struct{}{}, nil
	}
	wait := min(time.Duration(min(q.Millis, maxDrainWait.Milliseconds()))*time.Millisecond, balancerDelay+m.c.Drain)
	leave, grace, before := m.leave, removalGrace, "the removal from the cluster"
	if q.Restart {
		leave, grace, before = m.LeaveToRestart, restartGrace, "a restart"
	}
	m.c.Logger.Info("draining before "+before, "limit", wait.String())
	m.drains.Add(1)
	var ending sync.Once
	end := func(d time.Duration) {
		ending.Do(func() {
			if m.drains.Add(-1) == 0 { // otherwise another removal still needs the drain
				leave(d)
			}
		})
	}
	if q.Restart {
		leave(wait + grace)
	} else {
		m.Leave(wait + grace)
		m.placement.Pause(wait + grace) // this node's processes can still restart
	}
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
	busy := func() bool { return m.running() > 0 }
	if pause(min(balancerDelay, wait*2/3)) && !q.Restart {
		// A removed node loses its lease and stops its processes, which also serve the other nodes.
		if own, err := m.placement.Own(); err != nil || len(own) > 0 {
			m.c.Logger.Info("handing over stdio servers and held connections")
			m.processes.PauseProcesses(wait + removalGrace)
			if ctx.Err() == nil {
				m.processes.HandOver(calls, busy)
			} else if m.drains.Load() == 0 { // the interruption can have preceded the pause
				m.processes.PauseProcesses(0)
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
	end(grace)
	return struct{}{}, nil
}

// leave diverts requests and new processes to the other nodes for the time d.
func (m *Membership) leave(d time.Duration) {
	m.Leave(d)
	m.placement.Pause(d)
	m.processes.PauseProcesses(d)
}
