package session

import (
	"cmp"
	"context"
	"hash/maphash"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode"
)

// ReportInterval is how often a node checks for session activity that is due to be written to the
// log. It is a constant because Expiry on another node relies on it.
const ReportInterval = 5 * time.Second

const (
	shardCount     = 64
	reportBatch    = fsm.MaxBatchItems
	reportTimeout  = 10 * time.Second // per batch
	lastReport     = 3 * time.Second  // timeout for all final batches at shutdown
	reportFraction = 3                // report once per TTL / reportFraction, and again after a log time jump
	unusedFor      = 10 * time.Minute // how long an unused session created here is tracked
)

// maxClockJump is how far log time may run ahead of a node's estimate. A larger difference counts
// as a jump: log time has caught up after a machine slept or had a wrong clock.
const maxClockJump = ReportInterval

// Activity runs on every node and tracks when the node's clients last used their sessions. Touch
// may be called from any goroutine; Run must be called once.
//
// It holds one entry for each session that was used on this node within its TTL or whose activity
// is not yet in the log. The limit on live sessions bounds its size.
type Activity struct {
	replica raftnode.Replica
	actor   record.Principal // this node
	log     *slog.Logger
	start   time.Time // monotonic origin of the times in touched
	seed    maphash.Seed
	shards  [shardCount]shard
	clock   atomic.Pointer[logTimeSample] // latest sample; nil if none yet
}

// A logTimeSample pairs a local time with the log time at that instant or shortly after. Log times
// derived from it can be slightly late, but never early.
type logTimeSample struct {
	logTime record.LogTime
	at      time.Time
}

type shard struct {
	mu       sync.Mutex // guards sessions and its values
	sessions map[string]*touched
}

// touched is the activity of one session. Times are offsets from Activity.start.
type touched struct {
	ttl      time.Duration // 0 if created here and not used yet
	seen     time.Duration // latest activity
	reported time.Duration // latest activity in the log; negative if none
	due      time.Duration // earliest time of the next report
}

// NewActivity returns a new Activity. log can be nil.
func NewActivity(replica raftnode.Replica, actor record.Principal, log *slog.Logger) *Activity {
	a := &Activity{replica: replica, actor: actor, log: cmp.Or(log, slog.New(slog.DiscardHandler)), start: time.Now(), seed: maphash.MakeSeed()}
	for i := range a.shards {
		a.shards[i].sessions = make(map[string]*touched)
	}
	return a
}

// Begin records that session id was just created. The creation was proposed at local time asked and
// committed at log time committed. It counts as a report, so the next report is due a third of the
// TTL later.
func (a *Activity) Begin(id string, committed record.LogTime, asked time.Time) {
	a.recordSample(committed, asked)
	now := time.Since(a.start)
	s := &a.shards[maphash.String(a.seed, id)%shardCount]
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sessions[id] == nil {
		s.sessions[id] = &touched{seen: now, reported: now, due: now + ReportInterval}
	}
}

// Touch records that the live session id, which has the given TTL, was just used.
func (a *Activity) Touch(id string, ttl time.Duration) {
	now := time.Since(a.start)
	s := &a.shards[maphash.String(a.seed, id)%shardCount]
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.sessions[id]
	switch {
	case t == nil:
		t = &touched{reported: -1}
		s.sessions[id] = t
	case t.ttl == 0 && t.reported >= 0:
		t.due = t.reported + ttl/reportFraction
	}
	t.ttl, t.seen = ttl, now
}

// Forget stops tracking a session that has ended.
func (a *Activity) Forget(id string) {
	s := &a.shards[maphash.String(a.seed, id)%shardCount]
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.sessions, id)
}

// Seen returns when a session was last used on this node. ok is false if that use is already in the
// log or the session was not used here.
func (a *Activity) Seen(id string) (at time.Time, ok bool) {
	s := &a.shards[maphash.String(a.seed, id)%shardCount]
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.sessions[id]
	if t == nil || t.seen <= t.reported {
		return time.Time{}, false
	}
	return a.start.Add(t.seen), true
}

// Run reports due activity every ReportInterval until ctx is done, and then sends a final report.
// Activity that could not be reported stays due.
func (a *Activity) Run(ctx context.Context) error {
	tick := aligned.NewTicker(ReportInterval)
	defer tick.Stop()
	for wait.For(ctx, tick.C) == nil {
		a.report(ctx, false)
	}
	// A session that was busy here must not look idle to other nodes.
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastReport)
	defer cancel()
	a.report(last, true)
	return nil
}

// A due is one session's entry in a report.
type due struct {
	id   string
	seen time.Duration
}

// report writes due activity to the log. If all is set, it writes all unreported activity.
func (a *Activity) report(ctx context.Context, all bool) {
	a.follow(ctx)
	var batch []due
	for i := range a.shards {
		batch = a.shards[i].collect(batch, time.Since(a.start), all)
		for len(batch) >= reportBatch {
			if !a.send(ctx, batch[:reportBatch]) {
				return
			}
			batch = batch[reportBatch:]
		}
	}
	if len(batch) > 0 {
		a.send(ctx, batch)
	}
}

// follow checks whether log time has jumped. After a jump, this node's logged activity looks older
// than it is and a session in use could expire, so follow marks every session as due.
func (a *Activity) follow(ctx context.Context) {
	view, _, err := a.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return // the next report checks again
	}
	defer view.Close()
	newest := view.Meta().LogTime
	if !a.jumped(newest) {
		return
	}
	a.clock.Store(&logTimeSample{newest, time.Now()})
	for i := range a.shards {
		a.shards[i].renew()
	}
}

// renew marks every session as unreported and due.
func (s *shard) renew() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.sessions {
		t.reported, t.due = -1, 0
	}
}

// collect appends the due sessions to batch and removes sessions that have been idle for their TTL.
func (s *shard) collect(batch []due, now time.Duration, all bool) []due {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, t := range s.sessions {
		switch {
		case t.seen > t.reported && (all || now >= t.due):
			batch = append(batch, due{id, t.seen})
		case t.seen <= t.reported && now >= max(t.due, t.seen+cmp.Or(t.ttl, unusedFor)):
			delete(s.sessions, id)
		}
	}
	return batch
}

// send proposes one batch and reports whether it was committed.
func (a *Activity) send(ctx context.Context, batch []due) bool {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	touches := make([]fsm.Touch, len(batch))
	for i, d := range batch {
		touches[i] = fsm.Touch{ID: d.id, LastActive: a.inLogTime(d.seen)}
	}
	asked := time.Now()
	receipt, err := a.replica.Propose(ctx, raftnode.Request{Actor: a.actor, Command: &fsm.TouchSessions{Touches: touches}})
	if err != nil {
		a.log.Warn("cannot report session activity", "sessions", len(batch), "err", err)
		return false
	}
	a.recordSample(receipt.Outcome.Time, asked)
	now := time.Since(a.start)
	for _, d := range batch {
		s := &a.shards[maphash.String(a.seed, d.id)%shardCount]
		s.mu.Lock()
		if t := s.sessions[d.id]; t != nil {
			t.reported, t.due = d.seen, now+t.ttl/reportFraction
		}
		s.mu.Unlock()
	}
	return true
}

// recordSample records that log time was t at local time at. It ignores a jump, which follow must
// handle.
func (a *Activity) recordSample(t record.LogTime, at time.Time) {
	if !a.jumped(t) {
		a.clock.Store(&logTimeSample{t, at})
	}
}

// jumped reports whether the current log time t is more than maxClockJump ahead of the estimate
// from the last sample.
func (a *Activity) jumped(t record.LogTime) bool {
	known := a.clock.Load()
	return known != nil && t > known.logTime.Add(time.Since(known.at)+maxClockJump)
}

// inLogTime converts a local time to log time using the last sample. Without a sample it returns
// the maximum, which the state machine replaces with the time of the entry. That is later than the
// true time, so the session cannot expire early.
func (a *Activity) inLogTime(seen time.Duration) record.LogTime {
	known := a.clock.Load()
	if known == nil {
		return record.LogTime(1<<64 - 1)
	}
	return known.logTime.Add(a.start.Add(seen).Sub(known.at))
}
