package raftnode

import (
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestNodeWithAFastClockDoesNotLead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		for _, name := range three {
			c.host(name)
		}
		fast := c.host("n1")
		fast.ahead = time.Hour
		for _, name := range three {
			c.host(name).start(3, three...)
		}
		c.ready("n2", "n3")
		time.Sleep(10 * time.Second)
		leader := c.leader()
		if leader == fast {
			t.Fatal("the node whose clock is an hour ahead leads")
		}
		r := leader.put("a")
		if drift := time.Until(r.Outcome.Time.Time()); drift > time.Minute {
			t.Errorf("log time is %v ahead", drift)
		}
		// Even when it is asked to.
		_ = leader.node.TransferLeadership(t.Context(), "n1")
		time.Sleep(5 * time.Second)
		if c.leader() == fast {
			t.Error("it leads after a transfer")
		}
	})
}

// After a partition it can be elected before it reaches a clock.
func TestFastClockIsNoticedThoughNobodyAnswersAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		fast := c.follower()
		fast.setAhead(time.Hour)
		fast.cut()
		healed := time.AfterFunc(time.Second, fast.heal)
		defer healed.Stop()
		wantKind(t, fast.node.checkClock(t.Context()), fault.Unavailable)
	})
}

func TestLogTimeIgnoresAJumpOfTheClockThatIsCorrected(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		h := c.host("n1")
		h.start(1)
		c.ready("n1")
		before := h.put("a").Outcome.Time
		h.setAhead(24 * time.Hour)
		time.Sleep(clockChecks * clockInterval / 2)
		h.setAhead(0)
		time.Sleep(time.Minute)
		h.setAhead(-24 * time.Hour)
		time.Sleep(2 * time.Minute)
		after, want := h.put("b").Outcome.Time, 3*time.Minute+clockChecks*clockInterval/2
		if passed := after.Sub(before); passed < want-time.Second || passed > want+time.Second {
			t.Errorf("log time moved by %v in %v", passed, want)
		}
	})
}

// The monotonic clock stood still meanwhile.
func TestLogTimeCatchesUpWhenTheMachinesHaveSlept(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		leader := c.leader()
		term := leader.node.raft().CurrentTerm()
		for _, name := range three {
			c.host(name).setAhead(8 * time.Hour)
		}
		time.Sleep(2 * clockChecks * clockInterval)
		stamp := leader.put("a").Outcome.Time.Time()
		if off := time.Now().Add(8 * time.Hour).Sub(stamp); off < -time.Second || off > time.Second {
			t.Errorf("log time is %v behind the clocks", off)
		}
		if now := leader.node.raft().CurrentTerm(); now != term {
			t.Errorf("it took a new leader: term %d, then %d", term, now)
		}
	})
}

func TestLogTimeDoesNotFollowAClockThatTheOthersContradict(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		leader := c.leader()
		leader.setAhead(8 * time.Hour)
		time.Sleep(2 * clockChecks * clockInterval)
		if ahead := time.Until(leader.put("a").Outcome.Time.Time()); ahead > time.Minute {
			t.Errorf("log time is %v ahead", ahead)
		}
		if !raised(leader.node.Status().Alarms, AlarmClock) {
			t.Error("nothing tells that the leader's clock is wrong")
		}
	})
}

// The battery of its clock has died, and it is some time before NTP sets it.
func TestNodeAloneTellsThatItsClockIsBehindTheLog(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		h := c.host("n1")
		h.start(1)
		c.ready("n1")
		before := h.put("a").Outcome.Time
		h.close()
		time.Sleep(time.Hour)
		h.setAhead(-20 * 365 * 24 * time.Hour)
		h.start(1)
		c.ready("n1")
		if after := h.put("b").Outcome.Time; after <= before || after.Sub(before) > time.Minute {
			t.Errorf("log time went from %v to %v", before.Time(), after.Time())
		}
		c.eventually("the alarm", func() bool { return raised(h.node.Status().Alarms, AlarmClock) })
		h.setAhead(0)
		c.eventually("no alarm", func() bool { return !raised(h.node.Status().Alarms, AlarmClock) })
		time.Sleep(2 * clockChecks * clockInterval)
		if late := time.Since(h.put("c").Outcome.Time.Time()); late > time.Second {
			t.Errorf("log time is %v behind the clock", late)
		}
	})
}
