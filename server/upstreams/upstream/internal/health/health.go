// Package health tracks whether one URL or process of an upstream is failing.
//
// Call [Tracker.SetThreshold] on a zero [Tracker], and then record each response and failure.
package health

import (
	"sync"
	"sync/atomic"
	"time"
)

// A Tracker is this node's view of one URL or process of an upstream. The target is failing from
// the time that consecutive failures reach the threshold until it next responds.
type Tracker struct {
	threshold   int
	respondedAt atomic.Int64 // last response, in Unix nanoseconds; 0 if none
	hasFailures atomic.Bool  // there are failures to reset

	mu       sync.Mutex
	failures int // consecutive
	failing  bool
	since    time.Time // when failing last changed
	failedAt time.Time // last failure
	reason   string    // reason for the last failure
}

// SetThreshold sets the number of consecutive failures at which the target is failing.
func (h *Tracker) SetThreshold(n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.threshold = n
}

// RecordResponse records a response. It reports whether the target has recovered, and how long it
// was failing.
func (h *Tracker) RecordResponse() (changed bool, after time.Duration) {
	now := time.Now()
	h.respondedAt.Store(now.UnixNano())
	if !h.hasFailures.Load() {
		return false, 0
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.hasFailures.Store(false)
	h.failures = 0
	if !h.failing {
		return false, 0
	}
	after = now.Sub(h.since)
	h.failing, h.since = false, now
	return true, after
}

// RecordFailure records a failure and reports whether the target has just started failing.
func (h *Tracker) RecordFailure(reason string) (changed bool) { return h.record(reason, false) }

// RecordOutage is like RecordFailure, but ignores the threshold.
func (h *Tracker) RecordOutage(reason string) (changed bool) { return h.record(reason, true) }

func (h *Tracker) record(reason string, conclusive bool) (changed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.hasFailures.Store(true)
	h.failures++
	h.reason, h.failedAt = reason, time.Now()
	if h.failing || h.failures < h.threshold && !conclusive {
		return false
	}
	h.failing, h.since = true, time.Now()
	return true
}

// HasFailures reports whether the latest attempt has failed. It takes no lock.
func (h *Tracker) HasFailures() bool { return h.hasFailures.Load() }

// Failures returns the number of consecutive failures.
func (h *Tracker) Failures() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.failures
}

// Healthy reports whether the target is healthy, and when that last changed. The time is zero if
// the target has never been failing.
func (h *Tracker) Healthy() (bool, time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.failing, h.since
}

// RespondedWithin reports whether the target responded within the last d and has not failed since.
func (h *Tracker) RespondedWithin(d time.Duration) bool {
	return !h.hasFailures.Load() && time.Since(time.Unix(0, h.respondedAt.Load())) < d
}

// LastResponse returns the time of the last response in Unix nanoseconds, or 0 if there was none.
func (h *Tracker) LastResponse() int64 { return h.respondedAt.Load() }

// FailedAt returns the time of the last failure if the target is failing for the given reason.
func (h *Tracker) FailedAt(reason string) (at time.Time, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.failedAt, h.failing && h.reason == reason
}

// A Status is a snapshot of a tracker.
type Status struct {
	Failing      bool
	Failures     int    // consecutive
	Since        int64  // when Failing last changed, in Unix ms; 0 if never
	LastResponse int64  // in Unix ms; 0 if none
	Reason       string // reason for the last failure; "" if Failures is 0
}

// Status returns the current state of h.
func (h *Tracker) Status() Status {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := Status{Failing: h.failing, Failures: h.failures, LastResponse: h.respondedAt.Load() / int64(time.Millisecond)}
	if !h.since.IsZero() {
		s.Since = h.since.UnixMilli()
	}
	if h.failures > 0 {
		s.Reason = h.reason
	}
	return s
}
