package raftnode

import (
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// A datedChange is a change together with the true time at which it was made.
type datedChange struct {
	logTime record.LogTime
	made    time.Time
}

func (h *host) putDated(key string) datedChange {
	return datedChange{h.put(key).Outcome.Time, time.Now()}
}

func wantDates(t *testing.T, h *host, changes ...datedChange) {
	t.Helper()
	for i, change := range changes {
		date := h.node.Meta().ClockOffsets.Date(change.logTime).Time()
		if off := date.Sub(change.made); off.Abs() > 2*clockInterval {
			t.Errorf("the date of change %d is off by %v", i, off)
		}
	}
}

func startSoleVoter(c *cluster) *host {
	h := c.host("n1")
	h.start(1)
	c.ready("n1")
	c.eventually("the version", func() bool { return h.node.Meta().ClusterVersion >= fsm.ClockOffsetSince })
	return h
}

func TestAnIdlePeriodIsNotTakenForALeapWithoutEntries(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		h := startSoleVoter(c)
		time.Sleep(5 * time.Minute)
		before := h.putDated("before")
		h.setAhead(4 * time.Minute)
		time.Sleep(catchUpAfter + 5*clockInterval)
		h.setAhead(0)
		time.Sleep(2 * clockInterval)
		wantDates(t, h, before, h.putDated("after"))
		if alarms := h.node.Status().Alarms; len(alarms) > 0 {
			t.Errorf("alarms after the correction: %v", alarms)
		}
	})
}

func TestASoleVoterWhoseClockIsYearsBehindRetainsItsDates(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		h := startSoleVoter(c)
		h.setAhead(-maxSoleStep - time.Hour)
		time.Sleep(5 * clockInterval)
		if offsets, alarms := h.node.Meta().ClockOffsets, h.node.Status().Alarms; len(offsets) > 0 || len(alarms) == 0 {
			t.Errorf("the node has the offsets %v and the alarms %v", offsets, alarms)
		}
	})
}

func TestAClockThatWasBehindLeavesNoOffset(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		h := startSoleVoter(c)
		time.Sleep(5 * time.Minute) // looks like a leap
		before := h.putDated("before")
		h.setAhead(-4 * time.Minute)
		time.Sleep(5 * clockInterval)
		during := h.putDated("during")
		h.close()
		h.setAhead(0)
		time.Sleep(30 * time.Second)
		h.start(1)
		c.ready("n1")
		wantDates(t, h, before, during, h.putDated("after"))
	})
}
