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
	replaceable atomic.Bool   // the other voters work without this node
	stopping    atomic.Bool   // the node must stop even if its disk never responds
	probe       chan struct{} // capacity 1; another node needs to know whether this disk works
}

// A stall is the longest disk operation that a watchdog is waiting for.
type stall struct {
	mu   sync.Mutex
	took time.Duration
	at   time.Time
}

func (s *stall) report(took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if took >= s.took || time.Since(s.at) > stallExpiry {
		s.took, s.at = took, time.Now()
	}
}

// duration returns how long the operation has taken, or 0 if none is stalled.
func (s *stall) duration() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.at) > stallExpiry {
		return 0
	}
	return s.took
}

// DiskStalled reports that a write to the data directory, outside the Raft log, is overdue and has taken d so far.
// Call it several times a second while that lasts. The node is Withdrawn if other nodes can serve better.
func (n *Node) DiskStalled(d time.Duration) { n.stalls.other.report(d) }

// logStalled implements logstore.Options.Stalled.
func (n *Node) logStalled(took time.Duration) (giveUp bool) {
	n.stalls.log.report(took)
	return n.stalls.replaceable.Load() || n.stalls.stopping.Load()
}

// logHangs reports whether a log operation has missed its deadline.
func (n *Node) logHangs() bool {
	return n.stalls.log.duration() >= cmp.Or(n.cfg.diskHangTimeout, logstore.DefaultDeadline)
}

// takeoverEvidence holds the writes that the other voters have completed during one stall of this node's log. A
// voter that is merely idle proves nothing, because its disk can be paused too.
type takeoverEvidence struct {
	stalled time.Duration // at the latest round
	voters  map[record.ID]*writeRun
}

// A writeRun is a series of writes of one process, without a gap of maxWriteGap.
type writeRun struct {
	count       uint64
	first, last time.Time
}

// working adds a round of reports, and returns the number of voters whose disks have worked for a third of the
// stall, or for maxWriteGap. A shorter run is not enough, because a pause does not end everywhere at once.
func (e *takeoverEvidence) working(stalled time.Duration, reports []report) (voters int) {
	if stalled < max(e.stalled, suspectAfter) || e.voters == nil {
		e.voters = make(map[record.ID]*writeRun)
	}
	e.stalled = stalled
	for _, r := range reports {
		run := cmp.Or(e.voters[r.Process], &writeRun{count: r.Writes})
		e.voters[r.Process] = run
		if older := r.Writes == 0; r.Writes > run.count || older && r.Condition != conditionSlow {
			if time.Since(run.last) > maxWriteGap {
				run.first = time.Now()
			}
			run.count, run.last = r.Writes, time.Now()
		}
		if r.Serving && stalled >= suspectAfter && time.Since(run.last) <= maxWriteGap && run.last.Sub(run.first) >= min(stalled/3, maxWriteGap) {
			voters++
		}
	}
	return voters
}
