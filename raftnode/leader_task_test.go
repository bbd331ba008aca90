package raftnode

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Two nodes may do a duty for a moment, because the former leader has not heard
// yet that it is one. What they propose in that moment is told apart by the term.
func TestLeaderTaskMovesWithTheLeaderAndItsCommandsAreFenced(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		var running atomic.Int32
		terms := make(chan Term, 16)
		for _, name := range three {
			c.host(name).node.LeaderTask("test", func(ctx context.Context, term Term) error {
				running.Add(1)
				defer running.Add(-1)
				terms <- term
				<-ctx.Done()
				return ctx.Err()
			})
		}
		first := <-terms
		old := c.leader()
		if err := old.node.TransferLeadership(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		if second := <-terms; second <= first {
			t.Errorf("the duty's terms were %d and %d", first, second)
		}
		time.Sleep(time.Second)
		if got := running.Load(); got != 1 {
			t.Errorf("%d nodes do the duty, want 1", got)
		}
		_, err := old.node.Propose(t.Context(), Request{Actor: alice, Term: uint64(first), Command: register("late")})
		wantKind(t, err, fault.Fenced)
	})
}

func TestFailedLeaderTaskIsTriedAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		h := c.host("n1")
		h.start(1)
		var runs atomic.Int32
		h.node.LeaderTask("fails twice", func(context.Context, Term) error {
			if runs.Add(1) < 3 {
				return errTest
			}
			return nil
		})
		c.ready("n1")
		time.Sleep(time.Minute)
		if got := runs.Load(); got != 3 {
			t.Errorf("the duty ran %d times, want 3", got)
		}
	})
}
