package raftnode

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

const (
	maxLeapSearch = 16 << 10       // log entries in which the leader looks for a leap
	reportStepFor = 24 * time.Hour // after the clocks were set back

	// maxSoleStep is the largest step back that a sole voter takes for a correction. A clock that is further behind
	// has probably lost its battery, and no other clock can confirm it.
	maxSoleStep = 5 * 365 * 24 * time.Hour
)

// ClockOffsets returns the offsets in the local state of r, or none if the node has stopped.
func ClockOffsets(ctx context.Context, r Replica) record.ClockOffsets {
	view, _, err := r.Read(context.WithoutCancel(ctx), ReadOptions{Mode: Any})
	if err != nil {
		return nil
	}
	defer view.Close()
	return view.Meta().ClockOffsets
}

// recordClockOffset commits the offset between log time and the cluster's time, if it has changed.
func (n *Node) recordClockOffset(ctx context.Context, e *epoch) {
	meta := n.fsm.Meta()
	if meta.ClusterVersion < fsm.ClockOffsetSince || n.clockErr() != nil {
		return
	}
	now := e.stamp()
	date := record.LogTimeAt(n.Now())
	step := meta.ClockOffsets.Step(now, date)
	implausible := step > maxSoleStep && n.otherVoters() == 0
	if step == 0 || implausible {
		return
	}
	var leap record.LogTime
	if step > 0 {
		leap = n.latestLeap(now, step/2) // the clocks can have gone wrong in two steps
	}
	offsets := meta.ClockOffsets.With(now, date, leap)
	ctx, cancel := context.WithTimeout(ctx, conditionTimeout)
	defer cancel()
	result := n.logDirect(ctx, n.raft(), now, n.internalProposal(e.term, &fsm.SetClockOffsets{Offsets: offsets}))
	err := result.err
	if err == nil {
		err = result.outcome.Err()
	}
	if err != nil {
		n.log.Warn("cannot record the offset of log time; will retry", "error", err)
		return
	}
	n.log.Info("dates follow the clocks again", "log_time_ahead", offsets.Latest().Ahead().Round(time.Second).String())
}

// latestLeap returns the time of the latest entry that follows its predecessor by at least gap, or 0. Clocks that
// went ahead have left such a gap. An idle period leaves one too, and then the result is later than the true
// leap, so that no change from before the leap gets a new date.
func (n *Node) latestLeap(now record.LogTime, gap time.Duration) record.LogTime {
	span, err := n.LogRange()
	if err != nil {
		return 0
	}
	first := max(span.First, span.Applied-min(span.Applied, maxLeapSearch))
	var leap, previous record.LogTime
	for entry, err := range n.Entries(first, span.Applied) {
		if err != nil {
			return 0 // the log was compacted meanwhile
		}
		if previous != 0 && entry.LogTime.Sub(previous) >= gap {
			leap = entry.LogTime
		}
		previous = max(previous, entry.LogTime)
	}
	if now.Sub(previous) >= gap { // no entry has followed the leap yet
		return now.Add(-time.Millisecond)
	}
	return leap
}

// latestDate returns the latest date that the log has had, as far as it can prove that a clock is behind. A step
// back without a leap before it looks the same whether it has corrected the clock or made it wrong.
func (n *Node) latestDate() time.Time {
	meta := n.fsm.Meta()
	date := meta.ClockOffsets.Date(meta.LogTime)
	offset := meta.ClockOffsets.Latest()
	step := meta.ClockOffsets.LatestStep()
	unexplained := step > 0 && offset.Found.Sub(offset.From) == 0
	if unexplained && n.runningLogTime().Sub(offset.Found) < reportStepFor {
		date = max(date, offset.From.Add(step-offset.Ahead()))
	}
	return date.Time()
}

// A ClockReport describes how the dates of changes relate to the cluster's time.
type ClockReport struct {
	Ahead   time.Duration // by which new changes are dated ahead, because the cluster version cannot record an offset
	SetBack time.Duration // by which the clocks were recently set back
	At      time.Time     // when that was
}

// ClockReport returns the zero ClockReport unless this node leads.
func (n *Node) ClockReport() ClockReport {
	e := n.leaderEpoch()
	if e == nil || n.clockErr() != nil {
		return ClockReport{}
	}
	meta := n.fsm.Meta()
	offsets := meta.ClockOffsets
	if meta.ClusterVersion < fsm.ClockOffsetSince {
		return ClockReport{Ahead: offsets.Step(e.stamp(), record.LogTimeAt(n.Now()))}
	}
	found := offsets.Latest().Found
	if offsets.LatestStep() <= maxClockOffset || e.stamp().Sub(found) >= reportStepFor {
		return ClockReport{}
	}
	return ClockReport{SetBack: offsets.LatestStep(), At: offsets.Date(found).Time()}
}
