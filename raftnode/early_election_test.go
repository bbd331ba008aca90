package raftnode

import (
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/model/memnet"
)

// formPatient forms a cluster whose heartbeat timeout cannot expire within ten leases.
func formPatient(t *testing.T) *cluster {
	c := form(t, func(c *Config) {
		c.Timing = Timing{Heartbeat: 3 * time.Second, Election: 3 * time.Second, Lease: Fast.Lease}
	})
	time.Sleep(5 * time.Second) // ends the startup timing
	return c
}

func TestFollowersReplaceAnExitedLeaderBeforeTheHeartbeatTimeout(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := formPatient(t)
		defer c.closeAll()
		leader, follower := c.leader(), c.follower()
		leader.sever()
		defer leader.heal()
		if _, err := follower.tryPut("a", 10*Fast.Lease); err != nil {
			t.Errorf("no new leader: %v", err)
		}
		time.Sleep(Fast.Lease)
		if got := follower.node.raft().ReloadableConfig().HeartbeatTimeout; got != follower.node.cfg.Timing.Heartbeat {
			t.Errorf("the heartbeat timeout is still %v", got)
		}
	})
}

func TestASilentLeaderGetsTheFullHeartbeatTimeout(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := formPatient(t)
		defer c.closeAll()
		leader, follower := c.leader(), c.follower()
		leader.cut()
		defer leader.heal()
		time.Sleep(10 * Fast.Lease)
		if got, _ := follower.node.leaderName(); got != leader.name {
			t.Errorf("the leader is %q, want %q", got, leader.name)
		}
	})
}

func TestAFollowerThatAloneIsRefusedCausesNoElection(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := formPatient(t)
		defer c.closeAll()
		leader, follower := c.leader(), c.follower()
		term := leader.node.raft().CurrentTerm()
		c.net.Cut(leader.name, follower.name, memnet.Reset)
		time.Sleep(10 * time.Second)
		follower.heal()
		follower.put("a")
		if got := leader.node.raft().CurrentTerm(); got != term {
			t.Errorf("the term is %d, want %d", got, term)
		}
	})
}
