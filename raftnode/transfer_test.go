package raftnode

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/logstore"
)

func TestLeadershipTransferIsQuickAndLosesNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		old, to := c.leader(), c.follower()
		old.put("a")
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := to.node.TransferLeadership(ctx, to.name); err != nil {
			t.Fatal(err)
		}
		if got := c.leader(); got != to {
			t.Errorf("%s leads, want %s", got.name, to.name)
		}
		old.put("b")
		for i := range 10 {
			old.put(fmt.Sprint("c", i))
		}
		c.sameState(three...)
	})
}

func TestClosingLeaderHandsOver(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		old := c.leader()
		old.close()
		start := time.Now()
		c.leader(old.name).put("a")
		if waited := time.Since(start); waited > 250*time.Millisecond {
			t.Errorf("the first write after a clean stop took %v, want at most 250ms", waited)
		}
	})
}

func TestStoppingLeaderWaitsForItsSuccessor(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		old := c.leader()
		old.node.retire()
		if leader, known := old.node.remoteLeader(); !known {
			t.Errorf("the node would stop while it knows the leader %q", leader)
		}
	})
}

func TestFormerLeaderWinsAfterItsPeersHaveRestarted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		lead := func(name string) {
			t.Helper()
			if err := c.host(name).node.TransferLeadership(t.Context(), name); err != nil {
				t.Fatal(err)
			}
			c.ready(three...)
		}
		restart := func(name string) {
			c.host(name).close()
			c.host(name).start(3, three...)
			c.ready(three...)
		}
		lead("n1")
		lead("n3")
		restart("n2")
		lead("n2")
		restart("n3")
		term := c.leader().node.raft().CurrentTerm()
		lead("n1")
		if now := c.leader(); now.name != "n1" || now.node.raft().CurrentTerm() != term+1 {
			t.Errorf("%s leads in term %d, want n1 in term %d", now.name, now.node.raft().CurrentTerm(), term+1)
		}
	})
}

// Raft would wait for the node, and take no commands until it is back.
func TestLeadershipIsNotGivenToANodeThatIsAway(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		f := c.follower()
		f.crash()
		leader := c.leader(f.name)
		leader.put("missed")
		for range 2 {
			wantKind(t, leader.node.TransferLeadership(t.Context(), f.name), fault.Conflict)
		}
		leader.put("after")
	})
}

// It would give it away again, and after two elections another leads.
func TestLeadershipIsNotGivenToANodeWhoseDiskIsAlmostFull(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		leader, f := c.leader(), c.follower()
		f.setFree(4)
		c.eventually("the alarm", func() bool { return raised(f.node.Status().Alarms, AlarmDisk) })
		err := leader.node.TransferLeadership(t.Context(), f.name)
		wantKind(t, err, fault.Conflict)
		if !strings.Contains(err.Error(), "disk") || leader.node.leaderEpoch() == nil {
			t.Errorf("refused with %v", err)
		}
	})
}

// slowLog is a log whose disk takes its time while slow is set.
type slowLog struct {
	logstore.Base
	slow *atomic.Bool
}

func (l slowLog) StoreLogs(logs []*raft.Log) error {
	if l.slow.Load() {
		time.Sleep(4 * time.Second)
	}
	return l.Base.StoreLogs(logs)
}

// formSlowable forms a cluster whose nodes have a slow disk while slow of their name is set.
func formSlowable(t *testing.T) (c *cluster, slow map[string]*atomic.Bool) {
	slow = make(map[string]*atomic.Bool)
	c = form(t, func(c *Config) {
		open, is := c.OpenLog, new(atomic.Bool)
		slow[c.Node] = is
		c.OpenLog = func(dir string) (logstore.Base, error) {
			base, err := open(dir)
			return slowLog{base, is}, err
		}
	})
	return c, slow
}

// Raft would wait for the node here, too.
func TestLeadershipIsNotGivenToANodeThatIsFarBehind(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, slow := formSlowable(t)
		defer c.closeAll()
		leader, f := c.leader(), c.follower()
		slow[f.name].Store(true)
		for i := range promoteLag + 50 {
			leader.put(fmt.Sprint("k", i))
		}
		for range 2 {
			err := leader.node.TransferLeadership(t.Context(), f.name)
			wantKind(t, err, fault.Conflict)
			if !strings.Contains(err.Error(), "entries behind") {
				t.Errorf("refused with %v", err)
			}
		}
		leader.put("after")
		if err := leader.node.TransferLeadership(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		slow[f.name].Store(false)
		if newer := c.leader(leader.name); newer == f {
			t.Errorf("%s leads, which was far behind", f.name)
		}
	})
}
