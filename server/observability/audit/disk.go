package audit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode"
)

// diskTimeout is how long a step can take before the disk is considered stalled.
const diskTimeout = 2 * time.Second

// A step tracks the health of a disk operation that only one goroutine performs.
type step struct {
	since atomic.Int64 // start time in Unix ns; 0 if not running
	err   atomic.Pointer[error]
}

func (s *step) do(f func() error) error {
	s.since.Store(time.Now().UnixNano())
	defer s.since.Store(0)
	err := f()
	if err != nil {
		s.err.Store(&err)
	} else if s.err.Load() != nil {
		s.err.Store(nil)
	}
	return err
}

// running returns how long the step has been running, or 0.
func (s *step) running(now time.Time) time.Duration {
	if since := s.since.Load(); since != 0 {
		return time.Duration(now.UnixNano() - since)
	}
	return 0
}

var (
	errStalled   = fmt.Errorf("the disk has not responded for more than %v", diskTimeout)
	errQueueFull = fmt.Errorf("%w, and the queue for events is full", errStalled)
)

// writeFailure describes why events cannot be written.
type writeFailure struct {
	err    error
	public string // safe to show to clients
}

func writeFailureOf(err error) *writeFailure {
	t := &writeFailure{err: err, public: "the disk reported an error"}
	switch {
	case errors.Is(err, errStalled), errors.Is(err, errDiskLow):
		t.public = err.Error()
	case fault.Of(err) == fault.Quota: // the chain's own queue
		t.public = errQueueFull.Error()
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		t.public = "the disk is full"
	}
	return t
}

// watch runs the periodic checks. It never touches the disk.
func (l *Log) watch(ctx context.Context) {
	tick := aligned.NewTicker(watchEvery)
	defer tick.Stop()
	for {
		select {
		case now := <-tick.C:
			for _, r := range l.running.takeOlderThan(now.Add(-longCallThreshold)) {
				l.put(&r.rawEvent)
			}
			l.putSummaries(now, false)
			l.checkWritable(now)
		case <-ctx.Done():
			return
		}
	}
}

// checkWritable checks whether events can be written, and raises or clears the audit alarm. A stall alone rejects
// no request, because the other nodes may have the same storage.
func (l *Log) checkWritable(now time.Time) {
	l.diskLow.Store(slices.ContainsFunc(l.node.Status().Alarms, func(a raftnode.Alarm) bool { return a.Name == raftnode.AlarmDisk }))
	var err error
	var longest time.Duration
	for _, s := range []*step{&l.writing, &l.sealing, &l.syncing, &l.reserving} {
		if last := s.err.Load(); last != nil && err == nil && !errors.Is(*last, errNoCluster) {
			err = *last
		}
		longest = max(longest, s.running(now))
	}
	stalled := longest > diskTimeout
	if stalled {
		l.node.DiskStalled(longest)
	}
	if stalled && err == nil && l.queue.almostFull() {
		err = errQueueFull
	}
	var failure *writeFailure
	what := "requests continue while the queue for their events has room; check the storage of the data directory"
	switch r := l.rules.Load(); {
	case err == nil && stalled:
		err = errStalled
	case err == nil:
	case r == nil || r.Drop || !r.calls:
		failure, what = writeFailureOf(err), "requests continue, and their audit events are dropped and counted"
	default:
		failure, what = writeFailureOf(err), "this node rejects requests until writes succeed"
	}
	if l.failure.Store(failure); err != nil {
		l.node.Raise(raftnode.AlarmAudit, fmt.Sprintf("cannot write audit events: %v; %s", err, what))
	} else {
		l.node.Clear(raftnode.AlarmAudit)
	}
}

// Refuses returns an error if this node must reject requests because it cannot write their audit
// events and the settings do not allow dropping them. It is cheap enough to call for every request.
func (l *Log) Refuses() error {
	t := l.failure.Load()
	if t == nil {
		return nil
	}
	if r := l.rules.Load(); r == nil || !r.calls || r.Drop {
		return nil
	}
	return fault.New(fault.Unavailable, "node %s is rejecting requests because it cannot write its audit log: %s", l.c.Self, t.public).
		WithHint("use another node; see mcpraft status for details; to serve requests without audit events, set when_full: drop in the audit log settings").After(time.Second)
}

// syncs holds the callers that are waiting for their events to be synced to disk.
type syncs struct {
	wake chan struct{} // capacity 1

	mu      sync.Mutex
	waiting []chan error
}

// schedule schedules a sync for the waiting callers. If err is not nil, their events were not
// written, and they receive err immediately.
func (s *syncs) schedule(waiting []chan error, err error) {
	if err != nil {
		notifyWaiters(waiting, err)
		return
	}
	s.mu.Lock()
	s.waiting = append(s.waiting, waiting...)
	s.mu.Unlock()
	wait.Wake(s.wake)
}

func (s *syncs) take() []chan error {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := s.waiting
	s.waiting = nil
	return list
}

func notifyWaiters(waiting []chan error, err error) {
	for _, c := range waiting {
		c <- err // buffered, so this does not block
	}
}

// sync syncs the chain for waiting callers. All callers that arrive during one sync share the next.
func (l *Log) sync(ctx context.Context) {
	for wait.For(ctx, l.syncs.wake) == nil {
		waiting := l.syncs.take()
		c := l.chain.Load()
		if c == nil {
			notifyWaiters(waiting, errDiskLow)
			continue
		}
		notifyWaiters(waiting, l.syncing.do(c.Sync))
	}
	notifyWaiters(l.syncs.take(), ctx.Err())
}
