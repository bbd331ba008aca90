package logstore

import (
	"sync"
	"time"
)

// SlowWrite is the duration from which a write counts as slow. A new session with one call waits for
// three writes in sequence.
const SlowWrite = 250 * time.Millisecond

const (
	slowAfter   = 2500 * time.Millisecond // of slow writes, in excess of fast writes, make a disk slow
	maxExcess   = 5 * time.Second         // the longest time of fast writes that a recovery takes
	maxOneWrite = 2 * time.Second         // below slowAfter, so that one pause of the process is not enough
	probeAfter  = time.Second             // without a write
)

// Latency describes the recent writes of a Store.
type Latency struct {
	// Last is the duration of the latest write, or of the write in progress if that is longer.
	Last time.Duration
	// Slow reports whether writes have been slow for most of the last seconds. It remains set until
	// they have been fast for as long, up to five seconds.
	Slow bool
}

// latencyMeter weighs writes by time instead of counting them, so that its result does not depend on
// the rate of writes.
type latencyMeter struct {
	mu      sync.Mutex
	started time.Time // of the write in progress; zero if there is none
	ended   time.Time
	last    time.Duration
	excess  time.Duration // time with slow writes, less the time with fast writes since
	slow    bool
	writes  uint64
}

func (m *latencyMeter) begin() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.started = time.Now()
}

// end records the write in progress and returns its duration.
func (m *latencyMeter) end() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	took := now.Sub(m.started)
	weight := took
	if (took >= SlowWrite) == (m.last >= SlowWrite) { // the disk was presumably the same in between
		weight = now.Sub(m.ended)
	}
	if weight = min(weight, maxOneWrite); took < SlowWrite {
		weight = -weight
	}
	m.excess = min(max(m.excess+weight, 0), maxExcess)
	m.slow = m.excess >= slowAfter || m.slow && m.excess > 0
	m.started, m.ended, m.last = time.Time{}, now, took
	m.writes++
	return took
}

func (m *latencyMeter) read() Latency {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := Latency{Last: m.last, Slow: m.slow}
	if !m.started.IsZero() {
		running := time.Since(m.started)
		l.Last = max(l.Last, running)
		m.slow = m.slow || running >= SlowWrite && m.excess+min(running, maxOneWrite) >= slowAfter
		l.Slow = m.slow
	}
	return l
}

// needsProbe reports whether no current write shows the speed of the disk. Unless always is set, recent writes
// must also have been slow.
func (m *latencyMeter) needsProbe(always bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return (always || m.excess > 0) && m.started.IsZero() && time.Since(m.ended) >= probeAfter
}

// Latency returns the speed of the recent writes. It does not wait for the disk.
func (s *Store) Latency() Latency { return s.disk.latency.read() }

// Writes returns the number of completed writes. It does not wait for the disk.
func (s *Store) Writes() uint64 {
	m := &s.disk.latency
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.writes
}

// Probe updates Latency while the log is idle after slow writes, and otherwise does nothing. It
// rewrites the current term. That changes nothing, because no other write runs between its read and
// its write.
func (s *Store) Probe() error { return s.disk.probe(false) }

// Measure is like Probe, but also writes to an idle log whose writes were fast.
func (s *Store) Measure() error { return s.disk.probe(true) }

func (d *deadline) probe(always bool) error {
	if !d.latency.needsProbe(always) {
		return nil
	}
	return d.write("measure the disk", func() error {
		term, err := d.base.GetUint64(keyCurrentTerm)
		if err != nil && !isAbsent(err) {
			return err
		}
		return d.base.SetUint64(keyCurrentTerm, term)
	})
}
