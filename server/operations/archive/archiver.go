package archive

import (
	"context"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	// Backoff after a failure. maxPause bounds how long archiving takes to resume after a long
	// outage of the destination.
	minPause = time.Second
	maxPause = time.Minute

	// alarmAfter is how long archiving can fail before an alarm is raised. If the flush interval is
	// longer, that applies instead.
	alarmAfter = 30 * time.Second
)

// Run is the leader task that archives the log. It splits the entries after the archived index into
// segments, uploads each segment, reads it back, and records it in the replicated state. It returns
// when ctx is done.
//
// Failures are retried with backoff. The backlog stays in the Raft log, so an unavailable
// destination does not increase memory use. A new leader resumes from the position in the
// replicated state.
func (a *Archiver) Run(ctx context.Context, term raftnode.Term) error {
	defer a.alarms.Clear(raftnode.AlarmArchive)
	r := run{Archiver: a, term: uint64(term)}
	backoff := wait.Backoff{Min: minPause, Max: maxPause}
	for ctx.Err() == nil {
		err := r.step(ctx)
		switch {
		case ctx.Err() != nil:
		case err == nil:
			backoff.Reset()
			r.succeeded()
		default:
			r.failed(err)
			_ = backoff.Sleep(ctx)
		}
	}
	return nil
}

// run is the archiver's state during one term.
type run struct {
	*Archiver
	term    uint64
	offsets record.LogTime  // when the archived clock offsets were measured; 0 until they are archived
	labels  map[string]bool // object names of archived labels; nil until loaded
	sealed  *sealed         // segment being delivered; nil if none
	missing time.Time       // when the search for entries missing locally began; zero if none are missing
	failing time.Time       // start of the current run of failures; zero if healthy
}

// step archives one new segment, or retries the segment that was not delivered.
func (r *run) step(ctx context.Context) error {
	if r.sealed == nil {
		p, err := r.gather(ctx)
		if p == nil || err != nil {
			return err
		}
		s, err := r.seal(p)
		if err != nil {
			return err
		}
		r.sealed = s
	}
	done, err := r.deliver(ctx, r.sealed)
	if done {
		r.sealed = nil
	}
	return err
}

func (r *run) succeeded() {
	if r.failing.IsZero() {
		return
	}
	r.log.Info("log archiving has recovered", "failed_for", time.Since(r.failing).Round(time.Second).String())
	r.failing = time.Time{}
	r.alarms.Clear(raftnode.AlarmArchive)
}

func (r *run) failed(err error) {
	now := time.Now()
	if r.failing.IsZero() {
		r.failing = now
	}
	r.metrics.failures.WithLabelValues(fault.Of(err).String()).Inc()
	r.log.Warn("cannot archive the log", "since", r.failing, "error", err)
	if now.Sub(r.failing) < max(alarmAfter, r.pitr.Flush) {
		return
	}
	r.alarms.Raise(raftnode.AlarmArchive, fmt.Sprintf("log archiving has been failing since %s: %s; the log uses %d MiB of its %d MiB limit",
		r.failing.UTC().Format(time.RFC3339), fault.As(err).Message, r.raftLog.LogBytes()>>20, r.pitr.SpoolBytes>>20))
}
