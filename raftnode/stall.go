package raftnode

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode/logstore"
)

const (
	suspectAfter = time.Second // of one log operation, after which the other voters test their disks
	stallExpiry  = time.Second // of a watchdog's report, which the watchdog repeats while the stall lasts
	maxWriteGap  = 5 * time.Second
)

// stalls holds what the watchdogs of the disk report. Only decideSlowness draws conclusions from it.
type stalls struct {
	log, other  stall
	replaceable atomic.Pointer[time.Time] // the start of a log operation during which the other voters work
	stopping    atomic.Bool               // the node must stop even if its disk never responds
	probe       chan struct{}             // capacity 1; another node needs to know whether this disk works
}

// A stall is the oldest disk operation that a watchdog is waiting for.
type stall struct {
	mu    sync.Mutex
	began time.Time // identifies the operation
	took  time.Duration
	at    time.Time
}

func (s *stall) report(began time.Time, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !began.After(s.began) || time.Since(s.at) > stallExpiry {
		s.began, s.took, s.at = began, took, time.Now()
	}
}

// current returns the operation and how long it has taken, which is 0 if none is stalled.
func (s *stall) current() (began time.Time, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.at) > stallExpiry {
		return time.Time{}, 0
	}
	return s.began, s.took
}

func (s *stall) duration() time.Duration {
	_, took := s.current()
	return took
}

// DiskStalled reports that a write to the data directory, outside the Raft log, is overdue and has taken d so far.
// Call it several times a second while that lasts. The node is Withdrawn if other nodes can serve better.
func (n *Node) DiskStalled(d time.Duration) { n.stalls.other.report(time.Time{}, d) }

// logStalled implements logstore.Options.Stalled.
func (n *Node) logStalled(began time.Time, took time.Duration) (giveUp bool) {
	n.stalls.log.report(began, took)
	proven := n.stalls.replaceable.Load()
	return proven != nil && proven.Equal(began) || n.stalls.stopping.Load()
}

// logHangs reports whether a log operation has missed its deadline.
func (n *Node) logHangs() bool { return n.stalls.log.duration() >= n.logDeadline() }

func (n *Node) logDeadline() time.Duration {
	return cmp.Or(n.cfg.diskHangTimeout, logstore.DefaultDeadline)
}

// takeoverEvidence holds the writes that the other voters have completed during one stalled operation of this
// node's log. Earlier writes and idle voters prove nothing, because the other disks can be paused too.
type takeoverEvidence struct {
	began  time.Time // of the operation
	voters map[record.ID]*writeRun
}

// A writeRun is a series of writes of one process, without a gap of maxWriteGap.
type writeRun struct {
	count       uint64
	first, last time.Time
}

// working adds a round of reports, and returns the number of voters whose disks have worked past the operation's
// deadline, and for a third of the stall or for maxWriteGap. Both are needed, because a pause neither starts nor
// ends everywhere at once.
func (e *takeoverEvidence) working(began time.Time, stalled, deadline time.Duration, reports []report) (voters int) {
	if stalled < suspectAfter {
		return 0
	}
	if !began.Equal(e.began) {
		*e = takeoverEvidence{began, make(map[record.ID]*writeRun)}
	}
	for _, r := range reports {
		run := cmp.Or(e.voters[r.Process], &writeRun{count: r.Writes})
		e.voters[r.Process] = run
		if r.Writes > run.count {
			if time.Since(run.last) > maxWriteGap {
				run.first = time.Now()
			}
			run.count, run.last = r.Writes, time.Now()
		}
		recent := time.Since(run.last) <= maxWriteGap && run.last.Sub(began) >= deadline
		if r.Serving && recent && run.last.Sub(run.first) >= min(stalled/3, maxWriteGap) {
			voters++
		}
	}
	return voters
}
