package raftnode

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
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

// wantClock fails the test unless h knows the right time, and serves only if its clock is right.
func wantClock(t *testing.T, h *host, right bool) {
	t.Helper()
	if err := h.node.CheckClock(); (err == nil) != right || h.node.CanServe() != right || err != nil && fault.Of(err) != fault.Stale {
		t.Errorf("%s: CheckClock returns %v and CanServe %v, but right is %v", h.name, err, h.node.CanServe(), right)
	}
	for name, now := range map[string]time.Time{"Now": h.node.Now(), "RetentionTime": h.node.RetentionTime()} {
		if off := time.Until(now); off.Abs() > maxClockOffset {
			t.Errorf("%s: %s is off by %v", h.name, name, off)
		}
	}
}

func TestWrongClockDecidesNothing(t *testing.T) {
	for _, ahead := range []time.Duration{-3 * time.Minute, 11 * time.Second, 400 * 24 * time.Hour} {
		for _, situation := range []string{"follower", "leader", "a voter is down", "restart while a voter is down"} {
			t.Run(fmt.Sprint(situation, " ", ahead), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					c := form(t, nil)
					defer c.closeAll()
					good, h := c.leader(), c.follower()
					if situation == "leader" {
						good, h = h, good
					}
					for _, third := range c.hosts {
						if third != good && third != h && strings.HasSuffix(situation, "down") {
							third.crash()
						}
					}
					changed := h.node.ClockChanged()
					h.setAhead(ahead)
					wantClock(t, h, false) // before any comparison
					_, err := h.node.Propose(t.Context(), Request{Actor: h.node.actor(), Term: h.node.Status().Term, Command: &fsm.DigestCheck{}})
					wantKind(t, err, fault.Stale)
					c.eventually("the notification", func() bool { return h.node.ClockChanged() != changed })
					if strings.HasPrefix(situation, "restart") {
						h.close()
						h.start(3, three...)
						for range 200 {
							wantKind(t, h.node.CheckClock(), fault.Stale)
							time.Sleep(10 * time.Millisecond)
						}
					}
					time.Sleep(5 * time.Second)
					wantClock(t, h, false)
					wantClock(t, good, true)
					if !raised(h.node.Status().Alarms, AlarmClock) || len(good.node.Status().Alarms) > 0 || c.leader() == h {
						t.Errorf("%s leads; alarms: %v at the wrong node, %v at another", c.leader().name, h.node.Status().Alarms, good.node.Status().Alarms)
					}
					if off := time.Until(good.put("a").Outcome.Time.Time()); off.Abs() > time.Second {
						t.Errorf("log time is off by %v", off)
					}
					h.setAhead(0)
					c.eventually("no alarm", func() bool { return len(h.node.Status().Alarms) == 0 })
					wantClock(t, h, true)
				})
			})
		}
	}
}

func TestClocksWithoutAnyMajorityDecideNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		c.closeAll()
		right, fast := c.host("n1"), c.host("n2")
		right.start(3, three...)
		time.Sleep(5 * time.Second)
		if err := right.node.CheckClock(); err != nil {
			t.Errorf("administrators cannot inspect a node that is alone: %v", err)
		}
		right.setAhead(-time.Hour)
		wantKind(t, right.node.CheckClock(), fault.Stale) // behind its log
		right.setAhead(0)
		fast.setAhead(time.Hour)
		fast.start(3, three...)
		time.Sleep(10 * time.Second)
		wantClock(t, right, false)
		wantClock(t, fast, false)
		c.host("n3").start(3, three...)
		time.Sleep(10 * time.Second)
		wantClock(t, right, true)
		wantClock(t, fast, false)
	})
}

func TestLogTimeIgnoresABriefJumpOfTheMajority(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		right := c.leader()
		for _, ahead := range []time.Duration{24 * time.Hour, 0} {
			for _, h := range c.hosts {
				if h != right {
					h.setAhead(ahead)
				}
			}
			time.Sleep(10 * time.Second) // the leader hands over
		}
		if off := time.Until(right.put("a").Outcome.Time.Time()); off.Abs() > maxClockOffset {
			t.Errorf("log time is off by %v", off)
		}
	})
}

func TestOnlyVoterServesAfterSleepAndRetainsByLogTime(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		h := c.host("n1")
		h.start(1)
		c.ready("n1")
		time.Sleep(time.Minute) // idle
		changed := h.node.ClockChanged()
		h.setAhead(8 * time.Hour)
		if err := h.node.CheckClock(); err != nil || !h.node.CanServe() || time.Until(h.node.Now()) != 8*time.Hour {
			t.Errorf("after sleep: %v, at %v", err, h.node.Now())
		}
		c.eventually("the notification", func() bool { return h.node.ClockChanged() != changed })
		if off := time.Until(h.node.RetentionTime()); off.Abs() > 2*clockInterval {
			t.Errorf("retention is off by %v", off)
		}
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
		time.Sleep(catchUpAfter / 2)
		h.setAhead(0)
		time.Sleep(time.Minute)
		h.setAhead(-24 * time.Hour)
		time.Sleep(2 * time.Minute)
		after, want := h.put("b").Outcome.Time, 3*time.Minute+catchUpAfter/2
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
		time.Sleep(2 * catchUpAfter)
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
		time.Sleep(2 * catchUpAfter)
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
		time.Sleep(2 * catchUpAfter)
		if late := time.Since(h.put("c").Outcome.Time.Time()); late > time.Second {
			t.Errorf("log time is %v behind the clock", late)
		}
	})
}
