package archive

import (
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
)

// maxLagScan limits the entries read by one lag measurement.
const maxLagScan = 10_000

// A Lag describes the data that would be lost if every node were lost now.
type Lag struct {
	Entries uint64    // applied but not archived, including housekeeping entries
	Since   time.Time // local time of the oldest unarchived change; zero if none
	Bytes   int64     // size of the local log, archived or not
}

// Age returns how long the oldest unarchived change has been waiting, or 0 if there is none. This
// is the potential data loss, measured in time.
func (l Lag) Age(now time.Time) time.Duration {
	if l.Since.IsZero() {
		return 0
	}
	return max(now.Sub(l.Since), 0)
}

// Lag measures the archive's lag from the local replica and log. It contacts no other node.
func (a *Archiver) Lag(ctx context.Context) (Lag, error) {
	at, err := a.position(ctx)
	if err != nil {
		return Lag{}, err
	}
	return a.lag(at)
}

func (a *Archiver) lag(at archivePosition) (Lag, error) {
	span, err := a.raftLog.LogRange()
	if err != nil {
		return Lag{}, err
	}
	from := max(at.Last+1, span.First) // only entries in the local log can be scanned
	lag := Lag{Bytes: a.raftLog.LogBytes()}
	behind := a.scan.logTimeLag(at.offsets.Date(at.now), time.Now())
	if span.Applied <= at.Last {
		return lag, nil
	}
	lag.Entries = span.Applied - at.Last
	oldest, err := a.scan.oldest(a.raftLog, from, span)
	if oldest != 0 {
		lag.Since = at.offsets.Date(oldest).Time().Add(behind)
	}
	return lag, err
}

// lagScan remembers the progress of the search for the oldest unarchived change, so that each
// measurement reads only new entries.
type lagScan struct {
	mu    sync.Mutex
	from  uint64 // index at which the search began
	next  uint64 // index at which it resumes
	since record.LogTime

	newest     record.LogTime // latest log time at the last measurement
	measuredAt time.Time      // when the last measurement ran
	behind     time.Duration
}

// logTimeLag estimates how far log time is behind the local clock, as happens after the machine was
// suspended. The only evidence is an entry that arrived after the previous measurement but has an
// earlier timestamp. The first call therefore assumes no lag, and later calls can be off by the
// interval between calls.
func (s *lagScan) logTimeLag(newest record.LogTime, now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if newest != s.newest {
		s.newest, s.behind = newest, 0
		if newest.Time().Before(s.measuredAt) {
			s.behind = now.Sub(newest.Time())
		}
	}
	s.measuredAt = now
	return s.behind
}

func (s *lagScan) oldest(log Log, from uint64, span raftnode.LogRange) (record.LogTime, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if from != s.from {
		s.from, s.next, s.since = from, from, 0
	}
	to := min(span.Applied, s.next+maxLagScan)
	if s.since != 0 || s.next > to {
		return s.since, nil
	}
	for e, err := range log.Entries(s.next, to) {
		if err != nil {
			return 0, err
		}
		if s.next = e.Index + 1; isSignificant(e) {
			s.since = e.LogTime
			return s.since, nil
		}
	}
	s.next = to + 1
	return 0, nil
}
