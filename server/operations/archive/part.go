package archive

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/wal"
)

const (
	maxPoll   = time.Second // between checks for newly applied entries
	minPoll   = 20 * time.Millisecond
	pollShare = 20 // polls per flush interval

	entryOverhead = 32 // approximate bytes per entry in addition to its data
)

// A part accumulates the entries after the archived index that will form the next segment.
type part struct {
	at          archivePosition // archive position that the part follows
	first, last uint64
	gap         bool // no node has the entries between at and first
	entries     []wal.Entry
	bytes       int64
	due         time.Time // archive deadline of its oldest change; zero if it has only housekeeping
	flushNow    bool      // nothing more can be added, so archive it now
}

// gather collects entries until the part is large enough, its oldest change is old enough, or a
// Flush is waiting for it. It returns a nil part when ctx is done.
func (r *run) gather(ctx context.Context) (*part, error) {
	at, err := r.position(ctx)
	if err != nil {
		return nil, err
	}
	if at.Timeline.IsZero() {
		_ = wait.Sleep(ctx, maxPoll) // the new cluster is about to be initialized
		return nil, ctx.Err()
	}
	p := &part{at: at, first: at.Last + 1, last: at.Last}
	if at.Sequence == 0 {
		if err := p.begin(r.raftLog); err != nil {
			return nil, err
		}
	}
	tick := time.NewTicker(min(max(r.pitr.Flush/pollShare, minPoll), maxPoll))
	defer tick.Stop()
	for {
		if err := r.fill(ctx, p); err != nil {
			return nil, err
		}
		if r.isDue(p) {
			return p, nil
		}
		select {
		case <-tick.C:
		case <-r.wanted.wake:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// begin starts a timeline's first part at the first entry of the local log. The base backup covers
// the earlier entries.
func (p *part) begin(log Log) error {
	span, err := log.LogRange()
	if err != nil {
		return err
	}
	p.first, p.last = span.First, span.First-1
	return nil
}

func (r *run) isDue(p *part) bool {
	switch {
	case p.last < p.first:
		return false
	case p.flushNow, p.bytes >= r.pitr.SegmentBytes, r.wanted.index.Load() >= p.first:
		return true
	}
	return !p.due.IsZero() && !time.Now().Before(p.due)
}

// fill adds newly applied entries to p, up to the segment size.
func (r *run) fill(ctx context.Context, p *part) error {
	span, err := r.raftLog.LogRange()
	if err != nil || span.Applied <= p.last {
		return err
	}
	if span.First > p.last+1 {
		return r.fetch(ctx, p, span)
	}
	r.missing = time.Time{}
	for e, err := range r.raftLog.Entries(p.last+1, span.Applied) {
		if err != nil {
			return err
		}
		if r.add(p, e); p.bytes >= r.pitr.SegmentBytes {
			return nil
		}
	}
	p.last = span.Applied
	return nil
}

func (r *run) add(p *part, e wal.Entry) {
	p.entries = append(p.entries, e)
	p.last = e.Index
	p.bytes += int64(len(e.Data)) + entryOverhead
	if !p.due.IsZero() || !isSignificant(e) {
		return
	}
	// Measure the age in log time, which can be hours behind the wall clock. p.at.now is recent,
	// because a part starts right after something was logged: either the previous segment or the
	// start of this term.
	age := p.at.now.Sub(e.LogTime)
	p.due = time.Now().Add(r.pitr.Flush - min(max(age, 0), r.pitr.Flush))
}

// isSignificant reports whether losing the entry would lose a real change. Housekeeping entries,
// including the archive's own, do not trigger a segment.
func isSignificant(e wal.Entry) bool { return e.Kind == wal.Commands && !fsm.Housekeeping(e.Data) }

// voterTimeout is how long the archiver waits for unreachable nodes that may have entries missing
// from the local log, before it records a gap.
const voterTimeout = 10 * time.Minute

// fetch adds entries that are missing from the local log by fetching them from another node. If no
// node has them, the part starts after them and is marked as following a gap.
func (r *run) fetch(ctx context.Context, p *part, span raftnode.LogRange) error {
	if r.missing.IsZero() {
		r.missing = time.Now()
	}
	others, err := r.peers(ctx)
	if err != nil {
		return err
	}
	oldest := span.First
	var silent error
	for _, node := range others {
		a, err := r.fetchEntries(ctx, node, entriesRequest{From: p.last + 1, To: span.Applied})
		if err != nil {
			silent = fault.New(fault.Unreachable, "entries from index %d may be on node %s, which is not responding: %w", p.last+1, node, err)
			continue
		}
		if a.To > p.last {
			r.missing = time.Time{}
			return r.take(p, a)
		}
		oldest = min(oldest, a.First)
	}
	switch {
	case p.last >= p.first:
		p.flushNow = true // archive the entries before the gap first
	case silent != nil && time.Since(r.missing) < voterTimeout:
		return silent
	case oldest <= span.Applied:
		p.skip(oldest)
		r.recordGap(p)
	}
	return nil
}

// take validates the entries sent by another node and adds them to p.
func (r *run) take(p *part, a entriesResponse) error {
	for _, e := range a.Entries {
		if e.Index <= p.last || e.Index > a.To {
			return fault.New(fault.Integrity, "entry %d was sent after entry %d", e.Index, p.last)
		}
		r.add(p, wal.Entry{Index: e.Index, Term: e.Term, Kind: e.Kind, LogTime: e.LogTime, Data: e.Data})
	}
	p.last = a.To
	return nil
}

// skip moves the start of p to index, because no node has the earlier entries.
func (p *part) skip(index uint64) {
	p.gap = p.at.Sequence > 0
	p.first, p.last = index, index-1
}

// recordGap logs and counts a gap. Rebase raises the alarm and takes the backup that covers the
// gap.
func (r *run) recordGap(p *part) {
	if !p.gap {
		return
	}
	r.metrics.lost.Add(float64(p.first - p.at.Last - 1))
	r.log.Error("the log archive has a gap: entries were truncated from every node's log before they could be archived", "first", p.at.Last+1, "last", p.first-1)
}

// firstTime returns the log time at the start of the part.
func (p *part) firstTime() record.LogTime {
	for _, e := range p.entries {
		if e.LogTime > 0 {
			return max(e.LogTime, p.at.LastTime)
		}
	}
	return p.at.LastTime
}
