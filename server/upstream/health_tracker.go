package upstream

import (
	"sync"
	"sync/atomic"
	"time"
)

// A health is this node's view of one URL or process of an upstream. The target is failing from the
// time that consecutive failures reach the threshold until it next responds.
type health struct {
	threshold int
	heard     atomic.Int64 // last response, in Unix nanoseconds; 0 if none
	doubted   atomic.Bool  // there are failures to reset

	mu       sync.Mutex
	failures int // consecutive
	failing  bool
	since    time.Time // when failing last changed
	reason   string    // reason for the last failure
}

// setThreshold sets the number of consecutive failures at which the target is failing.
func (h *health) setThreshold(n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.threshold = n
}

// answered records a response. It reports whether the target has recovered, and how long it was
// failing.
func (h *health) answered() (changed bool, after time.Duration) {
	now := time.Now()
	h.heard.Store(now.UnixNano())
	if !h.doubted.Load() {
		return false, 0
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.doubted.Store(false)
	h.failures = 0
	if !h.failing {
		return false, 0
	}
	after = now.Sub(h.since)
	h.failing, h.since = false, now
	return true, after
}

// failed records a failure and reports whether the target has just started failing.
func (h *health) failed(reason string) (changed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.doubted.Store(true)
	h.failures++
	h.reason = reason
	if h.failing || h.failures < h.threshold {
		return false
	}
	h.failing, h.since = true, time.Now()
	return true
}

// count returns the number of consecutive failures.
func (h *health) count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.failures
}

// well reports whether the target is healthy, and when that last changed. The time is zero if the
// target has never been failing.
func (h *health) well() (bool, time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.failing, h.since
}

// proven reports whether the target responded within the last d and has not failed since.
func (h *health) proven(d time.Duration) bool {
	return !h.doubted.Load() && time.Since(time.Unix(0, h.heard.Load())) < d
}

// lastResponse returns the time of the last response in Unix nanoseconds, or 0 if there was none.
func (h *health) lastResponse() int64 { return h.heard.Load() }

// A healthStatus is a snapshot of a tracker.
type healthStatus struct {
	Failing      bool
	Failures     int    // consecutive
	Since        int64  // when Failing last changed, in Unix ms; 0 if never
	LastResponse int64  // in Unix ms; 0 if none
	Reason       string // reason for the last failure; "" if Failures is 0
}

// status returns the current state of h.
func (h *health) status() healthStatus {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := healthStatus{Failing: h.failing, Failures: h.failures, LastResponse: h.heard.Load() / int64(time.Millisecond)}
	if !h.since.IsZero() {
		s.Since = h.since.UnixMilli()
	}
	if h.failures > 0 {
		s.Reason = h.reason
	}
	return s
}
