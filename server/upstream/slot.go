package upstream

import (
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/process"
	"github.com/mcpraft/mcpraft/server/upstream/internal/health"
)

// A slot is this node's state for the process of one claim. It persists across process restarts.
type slot struct {
	name string // claim name
	log  process.Log

	mu       sync.Mutex
	child    *child // running or stopping; nil if there is none
	starts   uint64
	failures int           // consecutive
	after    time.Time     // earliest time for the next start
	begun    time.Time     // when child started
	ended    string        // how the last process ended
	trouble  string        // reason for the last failure
	start    *start        // pending start; nil if there is none or the process has responded
	barred   bool          // no process may start, because the claim is moving to another node
	of       *upstream     // the upstream client that failures are counted for
	inside   int           // client calls in flight
	closed   bool          // no call may enter, because the claim is about to move
	emptied  chan struct{} // closed when the slot is closed and empty; nil if there is no waiter
	warm     *standby      // set while child is a usable standby

	health health.Tracker // health of the current process
}

// A start tracks a process until its first response. The node owns the start, so it continues even
// if the waiting callers give up.
type start struct {
	begun time.Time
	first bool          // first run of the command on this node, which may install the server
	done  chan struct{} // closed when the start ends
}

// bar forbids or allows starting processes in the slot. It returns the current process.
func (sl *slot) bar(on bool) *child {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	sl.barred = on
	return sl.child
}

// enter admits a call, unless the claim is about to move. On success, the caller must call exit.
func (sl *slot) enter() error {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.closed {
		return errNotHeld(sl.name)
	}
	sl.inside++
	return nil
}

func (sl *slot) exit() {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.inside--; sl.inside == 0 && sl.emptied != nil {
		close(sl.emptied)
		sl.emptied = nil
	}
}

// empty stops admitting calls and waits until the running calls finish or ctx ends.
func (sl *slot) empty(ctx context.Context) {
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

// serve assigns the slot to up, and resets failures that occurred under a different upstream
// record.
func (sl *slot) serve(up *upstream) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.of != nil && sl.of != up {
		sl.failures, sl.after, sl.trouble = 0, time.Time{}, ""
	}
	sl.of = up
}

// clear stops the slot's previous process, which belongs to an older record, and waits for it to
// exit. It then waits for the failure backoff.
func (sl *slot) clear(ctx context.Context) error {
	for {
		sl.mu.Lock()
		c, pause, barred := sl.child, time.Until(sl.after), sl.barred
		sl.mu.Unlock()
		switch {
		case barred:
			return errNotHeld(sl.name)
		case c != nil:
			c.ending.Store(true)
			c.proc.Stop()
			sl.gone(c)
		case pause > 0:
			if err := sleep(ctx, pause); err != nil {
				return err
			}
		default:
			return nil
		}
	}
}

// gone records that a process has exited.
func (sl *slot) gone(c *child) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.child != c {
		return
	}
	sl.child, sl.ended, sl.warm = nil, c.proc.How(), nil
	if c.ending.Load() {
		return
	}
	if sl.start == nil && time.Since(sl.begun) > provenAfter {
		sl.failures = 0
	}
	sl.fail("its process ended: " + sl.ended)
}

// failed records that a process could not be started or used.
func (sl *slot) failed(trouble string) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	sl.fail(trouble)
}

// fail records a failure and sets the backoff. sl.mu must be held.
func (sl *slot) fail(trouble string) {
	sl.trouble = trouble
	sl.failures++
	sl.after = time.Now().Add(min(firstRestart<<min(sl.failures-1, 10), longestRestart))
}

func (sl *slot) lastEnd() string {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return sl.ended
}

// retire bars the slot from starting processes. It returns false if a process is running.
func (sl *slot) retire() bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.child != nil {
		return false
	}
	sl.barred = true
	return true
}

// down returns the reason for the last failure if that failure left the slot without a responsive
// process. It returns "" once a replacement has been starting for longer than provenAfter.
func (sl *slot) down() (trouble string) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.failures == 0 || sl.child != nil && (sl.start == nil || time.Since(sl.begun) > provenAfter) {
		return ""
	}
	return sl.trouble
}

func (sl *slot) process() Process {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	_, slot, _ := record.ParseChildClaim(sl.name)
	p := Process{Slot: slot, Restarts: max(sl.starts, 1) - 1, Failures: sl.failures, LastExit: sl.ended}
	if !sl.begun.IsZero() {
		p.Since = sl.begun.UnixMilli()
	}
	if sl.child != nil {
		p.Resident = sl.child.proc.Resident()
		p.PID, p.Standby, p.Ready = sl.child.proc.PID(), sl.child.standby(), sl.warm != nil
	}
	if sl.start != nil && (sl.child != nil || sl.failures == 0) { // otherwise it is waiting to restart
		p.Starting, p.Said = sl.start.begun.UnixMilli(), sl.log.Newest()
	}
	return p
}

// stand makes s available for promotion. It returns false if c is no longer the slot's process.
func (sl *slot) stand(c *child, s *standby) bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.child != c {
		return false
	}
	sl.warm = s
	return true
}

// unstand withdraws s. It returns false if s was already promoted or removed.
func (sl *slot) unstand(s *standby) bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.warm != s {
		return false
	}
	sl.warm = nil
	return true
}

// standing returns the slot's ready standby, or nil.
func (sl *slot) standing() *standby {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return sl.warm
}

// begin marks the slot as starting until end is called.
func (sl *slot) begin() (end func()) {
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

// starting returns the start in progress, or nil.
func (sl *slot) starting() *start {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return sl.start
}

// installs reports whether the slot is starting a server that may be installing itself.
func (sl *slot) installs() bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return sl.start != nil && sl.start.first && sl.child != nil
}
