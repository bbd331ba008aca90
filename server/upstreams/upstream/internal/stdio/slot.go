package stdio

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/egress"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/health"
)

const (
	minRestartDelay = 250 * time.Millisecond // delay after the first consecutive failure
	maxRestartDelay = 30 * time.Second
	stableAfter     = 10 * time.Second // a process that runs this long has started successfully
)

// ErrBlocked reports that no process may start in a slot, because its claim is moving to another
// node or the start was canceled.
var ErrBlocked = errors.New("the slot does not allow a process to start")

// A Slot is this node's state for the process of one claim. It persists across process restarts,
// and is safe for concurrent use.
type Slot struct {
	Name   string // claim name
	Log    process.Log
	Health health.Tracker // health of the current process

	mu          sync.Mutex
	child       *Child // running or stopping; nil if there is none
	starts      uint64
	failures    int           // consecutive
	restartAt   time.Time     // earliest time for the next start
	startedAt   time.Time     // when child started
	lastExit    string        // how the last process ended
	lastFailure string        // reason for the last failure
	overShare   bool          // the last failure was a user exceeding a share of the node, which is no fault of the upstream
	start       *startAttempt // pending start; nil if there is none or the process has responded
	blocked     bool          // no process may start, because the claim is moving to another node
	owner       any           // the configuration that failures are counted for
	standby     *Standby      // set while child is a usable standby
}

// SetOwner assigns the slot to owner, a comparable value that identifies the configuration of the
// process. It resets the failures that occurred under another owner.
func (sl *Slot) SetOwner(owner any) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.owner != nil && sl.owner != owner {
		sl.failures, sl.restartAt, sl.lastFailure = 0, time.Time{}, ""
	}
	sl.owner = owner
}

// Owner returns the value of the last SetOwner, or nil.
func (sl *Slot) Owner() any {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return sl.owner
}

// Prepare drains and stops the slot's previous process, and then waits for the failure backoff. The
// starter of that process limits the drain. Prepare returns ErrBlocked if no process may start, or if
// ctx ends: a start under an outdated record must not stop its successor's process.
func (sl *Slot) Prepare(ctx context.Context) error {
	for {
		sl.mu.Lock()
		c, pause, barred := sl.child, time.Until(sl.restartAt), sl.blocked
		sl.mu.Unlock()
		switch {
		case barred || ctx.Err() != nil:
			return ErrBlocked
		case c != nil:
			select {
			case <-c.Drain():
				c.stop()
			case <-c.Proc.Done():
				sl.recordExit(c)
			case <-ctx.Done():
			}
		case pause > 0:
			_ = wait.Sleep(ctx, pause)
		default:
			return nil
		}
	}
}

// recordExit records that a process has exited.
func (sl *Slot) recordExit(c *Child) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.child != c {
		return
	}
	sl.child = nil
	sl.lastExit = c.Proc.How()
	sl.standby = nil
	if c.stopping.Load() {
		return
	}
	if sl.start == nil && time.Since(sl.startedAt) > stableAfter {
		sl.failures = 0
	}
	sl.recordFailureLocked("its process ended: " + sl.lastExit)
	if e := c.Proc.Eviction(); e != nil && e.Tenant.User != (record.Principal{}) {
		sl.overShare = e.Trouble == process.OverDisk || e.Trouble == process.OverTasks
	}
}

// RecordFailure records that a process could not be started or used.
func (sl *Slot) RecordFailure(reason string) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	sl.recordFailureLocked(reason)
}

// recordFailureLocked records a failure and sets the backoff. sl.mu must be held.
func (sl *Slot) recordFailureLocked(reason string) {
	sl.lastFailure = reason
	sl.overShare = false
	sl.failures++
	sl.restartAt = time.Now().Add(min(minRestartDelay<<min(sl.failures-1, 10), maxRestartDelay))
}

// ExplainFailure appends text to the reason for the last failure.
func (sl *Slot) ExplainFailure(text string) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	sl.lastFailure += text
}

// LastExit returns how the last process ended.
func (sl *Slot) LastExit() string {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return sl.lastExit
}

// blockIfEmpty blocks the slot from starting processes. It returns false if a process is running.
func (sl *Slot) blockIfEmpty() bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.child != nil {
		return false
	}
	sl.blocked = true
	return true
}

// DownReason returns the reason for the last failure if that failure left the slot without a
// responsive process. It returns "" once a replacement has been starting for longer than
// stableAfter.
func (sl *Slot) DownReason() (reason string) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	replaced := sl.child != nil && (sl.start == nil || time.Since(sl.startedAt) > stableAfter)
	if sl.failures == 0 || sl.overShare || replaced {
		return ""
	}
	return sl.lastFailure
}

// BlockAndStop stops the slot's process, if any, and waits for it to exit. No process starts in the
// slot until Unblock is called.
func (sl *Slot) BlockAndStop() {
	sl.mu.Lock()
	sl.blocked = true
	c := sl.child
	sl.mu.Unlock()
	if c != nil {
		c.stop()
	}
}

// Unblock allows processes to start again.
func (sl *Slot) Unblock() {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	sl.blocked = false
}

// A Status is a snapshot of a slot.
type Status struct {
	PID        int   // 0 if no process is running
	Resident   int64 // resident memory, including descendants, in bytes
	Restarts   uint64
	Failures   int    // consecutive
	Since      int64  // start of the current or last process, in Unix ms; 0 if there was none
	LastExit   string // how the previous process ended
	Standby    bool
	Ready      bool   // the standby can be promoted
	Starting   int64  // when startup began, in Unix ms; 0 if not starting
	LastOutput string // last line of output, while starting

	Connections []egress.Event // that the process's sandbox has denied or observed
}

// Status returns the current state of the slot.
func (sl *Slot) Status() Status {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	s := Status{Restarts: max(sl.starts, 1) - 1, Failures: sl.failures, LastExit: sl.lastExit}
	if !sl.startedAt.IsZero() {
		s.Since = sl.startedAt.UnixMilli()
	}
	if sl.child != nil {
		s.Resident, s.Connections = sl.child.Proc.Resident(), sl.child.Proc.Connections()
		s.PID, s.Standby, s.Ready = sl.child.Proc.PID(), sl.child.isStandby(), sl.standby != nil
	}
	if sl.start != nil && (sl.child != nil || sl.failures == 0) { // otherwise it is waiting to restart
		s.Starting, s.LastOutput = sl.start.startedAt.UnixMilli(), sl.Log.Newest()
		if sl.child != nil && sl.child.IsDraining() && sl.child.Calls() > 0 {
			s.LastOutput = "the previous process is finishing its calls"
		}
	}
	return s
}
