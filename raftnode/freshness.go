package raftnode

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
)

const (
	freshInterval    = 250 * time.Millisecond // between staleness checks
	refreshStaleness = 700 * time.Millisecond // staleness at which a check requests a new point: every third
	maxPoints        = 64                     // limit on points whose index is not applied yet
)

// freshness tracks an upper bound on the replica's staleness.
//
// A confirmedIndex records that a quorum confirmed an index to be current at a given time. The age
// of the latest point whose index has been applied bounds the staleness of a read. A deposed leader
// cannot produce points, so the bound needs no margin for the leader lease.
type freshness struct {
	mu     sync.Mutex
	newest confirmedIndex   // latest point whose index was applied at the last check
	ahead  []confirmedIndex // points whose index was not applied yet, in time order
}

// add records a confirmed point.
func (f *freshness) add(p confirmedIndex) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.ahead) == maxPoints {
		// The replica is far behind. Drop every second point instead of the oldest points, which
		// will be applied first.
		for i := range maxPoints / 2 {
			f.ahead[i] = f.ahead[2*i]
		}
		f.ahead = f.ahead[:maxPoints/2]
	}
	f.ahead = append(f.ahead, p)
}

// staleness returns the maximum age of the state at index applied, or math.MaxInt64 if it is
// unknown.
func (f *freshness) staleness(applied uint64) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	kept := f.ahead[:0]
	for _, p := range f.ahead {
		if p.index > applied {
			kept = append(kept, p)
		} else if p.at.After(f.newest.at) {
			f.newest = p
		}
	}
	f.ahead = kept
	if f.newest.at.IsZero() {
		return math.MaxInt64
	}
	return time.Since(f.newest.at)
}

// maintainFreshness keeps the staleness bound under about one second while there is a leader. It
// also samples whether the state machine is stalled on its disk. It never appends to the log.
func (n *Node) maintainFreshness(ctx context.Context) {
	for wait.Sleep(ctx, aligned.Next(freshInterval)) == nil {
		n.stalled.Store(n.fsm.Stalled())
		if n.Staleness() >= refreshStaleness {
			n.refresh(ctx)
		}
	}
}

func (n *Node) refresh(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, termTimeout)
	defer cancel()
	at := time.Now()
	index, err := n.readIndex(ctx, true)
	if err != nil {
		return // the failure shows up as growing staleness
	}
	n.freshness.add(confirmedIndex{at: at, index: index})
}

// bounded returns the replica's staleness if it is at most limit. Otherwise it tries one
// confirmation and returns a Stale error if the limit is still exceeded.
func (n *Node) bounded(ctx context.Context, limit time.Duration) (time.Duration, error) {
	if s := n.Staleness(); s <= limit {
		return s, nil
	}
	try, cancel := context.WithTimeout(ctx, max(termTimeout, min(limit, confirmTimeout)))
	defer cancel()
	p, err := n.confirm.point(try)
	if err == nil {
		err = n.machine.waits.wait(try, p.index)
	}
	if err == nil {
		n.freshness.add(p)
	}
	s := n.Staleness()
	if s <= limit {
		return s, nil
	}
	if s == math.MaxInt64 {
		return 0, fault.New(fault.Stale, "this node has had no contact with a leader since it started; the maximum staleness is %v", limit).
			WithHint("try another node, or allow more staleness").After(retryNoLeader)
	}
	return 0, fault.New(fault.Stale, "this node may be %v behind; the maximum staleness is %v", s.Round(time.Millisecond), limit).
		WithHint("try another node, or allow more staleness").
		WithDetail("staleness_ms", itoa(s.Milliseconds())).After(retryNoLeader)
}
