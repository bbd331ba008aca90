package ratelimit

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// A clockedNode is the only voter, and counts the readings of its clock.
type clockedNode struct {
	idleNode
	replica  *solo.Replica
	readings atomic.Int64
}

func (n *clockedNode) Now() time.Time {
	n.readings.Add(1)
	return time.Now()
}

func (n *clockedNode) Read(ctx context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error) {
	return n.replica.Read(ctx, o)
}

func (n *clockedNode) Propose(ctx context.Context, r raftnode.Request) (raftnode.Receipt, error) {
	return n.replica.Propose(ctx, r)
}

func (*clockedNode) Status() raftnode.Status        { return raftnode.Status{Voters: []string{"n1"}} }
func (*clockedNode) Leader() (_, _ string, ok bool) { return "", "", false }

// withRunningLimits calls test while a node with a daily limit runs, and has no leader yet.
func withRunningLimits(t *testing.T, test func(*testing.T, *Limits, *clockedNode)) {
	synctest.Test(t, func(t *testing.T) {
		n := &clockedNode{replica: solo.New(t)}
		n.replica.Must(t, alice.Principal, &fsm.PutLimit{Limit: record.Limit{Name: "daily", Window: 86_400_000, Limit: 10, Algorithm: record.FixedWindow}})
		l := New(n, nil, Config{Self: "n1"})
		ctx, stop := context.WithCancel(t.Context())
		go func() { _ = l.Run(ctx) }()
		time.Sleep(2*time.Second + sweepPeriod/2)
		test(t, l, n)
		stop()
		time.Sleep(releaseTimeout)
	})
}

func TestALimitDoesNotKeepAnIdleNodeAwake(t *testing.T) {
	withRunningLimits(t, func(t *testing.T, l *Limits, n *clockedNode) {
		l.at(func(m *machine) { m.becomeLeader(1) })
		for _, when := range []string{"before", "after"} {
			n.readings.Store(0)
			if time.Sleep(10 * time.Second); n.readings.Load() > 25 {
				t.Errorf("%s a call, the node read its clock %d times in 10 s", when, n.readings.Load())
			}
			if _, err := l.Take(t.Context(), call(alice, "tool/crm/search")); err != nil {
				t.Fatal(err)
			}
			time.Sleep(leaseRetention + sweepPeriod)
		}
	})
}

func TestACallThatWaitsForTheLeaderWakesTheNode(t *testing.T) {
	withRunningLimits(t, func(t *testing.T, l *Limits, n *clockedNode) {
		n.readings.Store(0)
		go func() { _, _ = l.Take(t.Context(), call(alice, "tool/crm/search")) }()
		if time.Sleep(5 * tickEvery); n.readings.Load() < 5 {
			t.Errorf("the node read its clock %d times in five ticks", n.readings.Load())
		}
	})
}
