package stdio

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/process"
	"github.com/mcpraft/mcpraft/server/upstream/internal/health"
)

const (
	firstRestart   = 250 * time.Millisecond // delay after the first consecutive failure
	longestRestart = 30 * time.Second
	provenAfter    = 10 * time.Second // a process that runs this long has started successfully
)

// ErrBlocked reports that no process may start in a slot, because its claim is moving to another
// node.
var ErrBlocked = errors.New("the slot does not allow a process to start")

// A Slot is this node's state for the process of one claim. It persists across process restarts,
// and is safe for concurrent use.
type Slot struct {
	Name   string // claim name
	Log    process.Log
	Health health.Tracker // health of the current process

	mu       sync.Mutex
	child    *Child // running or stopping; nil if there is none
	starts   uint64
	failures int           // consecutive
	after    time.Time     // earliest time for the next start
	begun    time.Time     // when child started
	ended    string        // how the last process ended
	trouble  string        // reason for the last failure
	start    *start        // pending start; nil if there is none or the process has responded
	barred   bool          // no process may start, because the claim is moving to another node
	of       any           // the configuration that failures are counted for
	inside   int           // client calls in flight
	closed   bool          // no call may enter, because the claim is about to move
	emptied  chan struct{} // closed when the slot is closed and empty; nil if there is no waiter
	warm     *Standby      // set while child is a usable standby
}

// A start tracks a process until its first response. The node owns the start, so it continues even
// if the waiting callers give up.
type start struct {
	begun time.Time
	first bool          // first run of the command on this node, which may install the server
	done  chan struct{} // closed when the start ends
}

// Enter admits a call, and returns false if the claim is about to move. On success, the caller must
// call exit.
func (sl *Slot) Enter() bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.closed {
		return false
	}
	sl.inside++
	return true
}

// Exit ends a call that was admitted.
func (sl *Slot) Exit() {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.inside--; sl.inside == 0 && sl.emptied != nil {
		close(sl.emptied)
		sl.emptied = nil
	}
}

// Drain stops admitting calls and waits until the running calls finish or ctx ends.
func (sl *Slot) Drain(ctx context.Context) {
	emptied := make(chan struct{})
	sl.mu.Lock()
	sl.closed = true
	if sl.inside == 0 {
		close(emptied)
	} else {
		sl.emptied = emptied
	}
	sl.mu.Unlock()
	select {
	case <-emptied:
	case <-ctx.Done():
	}
}

// SetOwner assigns the slot to owner, a comparable value that identifies the configuration of the
// process. It resets the failures that occurred under another owner.
func (sl *Slot) SetOwner(owner any) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.of != nil && sl.of != owner {
		sl.failures, sl.after, sl.trouble = 0, time.Time{}, ""
	}
	sl.of = owner
}

// Prepare stops the slot's previous process, which belongs to an older record, and waits for it to
// exit. It then waits for the failure backoff. It returns ErrBlocked if no process may start.
func (sl *Slot) Prepare(ctx context.Context) error {
	for {
		sl.mu.Lock()
		c, pause, barred := sl.child, time.Until(sl.after), sl.barred
		sl.mu.Unlock()
		switch {
		case barred:
			return ErrBlocked
		case c != nil:
			c.stop()
		case pause > 0:
			select {
			case <-time.After(pause):
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		default:
			return nil
		}
	}
}

// gone records that a process has exited.
func (sl *Slot) gone(c *Child) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.child != c {
		return
	}
	sl.child, sl.ended, sl.warm = nil, c.Proc.How(), nil
	if c.ending.Load() {
		return
	}
	if sl.start == nil && time.Since(sl.begun) > provenAfter {
		sl.failures = 0
	}
	sl.fail("its process ended: " + sl.ended)
}

// RecordFailure records that a process could not be started or used.
func (sl *Slot) RecordFailure(trouble string) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	sl.fail(trouble)
}

// fail records a failure and sets the backoff. sl.mu must be held.
func (sl *Slot) fail(trouble string) {
	sl.trouble = trouble
	sl.failures++
	sl.after = time.Now().Add(min(firstRestart<<min(sl.failures-1, 10), longestRestart))
}

// LastExit returns how the last process ended.
func (sl *Slot) LastExit() string {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return sl.ended
}

// retire bars the slot from starting processes. It returns false if a process is running.
func (sl *Slot) retire() bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.child != nil {
		return false
	}
	sl.barred = true
	return true
}

// DownReason returns the reason for the last failure if that failure left the slot without a
// responsive process. It returns "" once a replacement has been starting for longer than
// provenAfter.
func (sl *Slot) DownReason() (trouble string) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.failures == 0 || sl.child != nil && (sl.start == nil || time.Since(sl.begun) > provenAfter) {
		return ""
	}
	return sl.trouble
}

// BeginStart marks the slot as starting until end is called.
func (sl *Slot) BeginStart() (end func()) {
	s := &start{begun: time.Now(), done: make(chan struct{})}
	sl.mu.Lock()
	sl.start = s
	sl.mu.Unlock()
	return func() {
		sl.mu.Lock()
		if sl.start == s {
			sl.start = nil
		}
		sl.mu.Unlock()
		close(s.done)
	}
}

// Starting returns a channel that is closed when the start in progress ends, or nil if there is
// none.
func (sl *Slot) Starting() <-chan struct{} {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.start == nil {
		return nil
	}
	return sl.start.done
}

// Installing reports whether the slot is starting a server that may be installing itself.
func (sl *Slot) Installing() bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return sl.start != nil && sl.start.first && sl.child != nil
}

// BlockAndStop stops the slot's process, if any, and waits for it to exit. No process starts in the
// slot until unbar is called.
func (sl *Slot) BlockAndStop() {
	sl.mu.Lock()
	sl.barred = true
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
	sl.barred = false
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
}

// Status returns the current state of the slot.
func (sl *Slot) Status() Status {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	s := Status{Restarts: max(sl.starts, 1) - 1, Failures: sl.failures, LastExit: sl.ended}
	if !sl.begun.IsZero() {
		s.Since = sl.begun.UnixMilli()
	}
	if sl.child != nil {
		s.Resident = sl.child.Proc.Resident()
		s.PID, s.Standby, s.Ready = sl.child.Proc.PID(), sl.child.standby(), sl.warm != nil
	}
	if sl.start != nil && (sl.child != nil || sl.failures == 0) { // otherwise it is waiting to restart
		s.Starting, s.LastOutput = sl.start.begun.UnixMilli(), sl.Log.Newest()
	}
	return s
}
