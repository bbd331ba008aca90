package session

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

// Grace is the margin that Expiry adds to every TTL: two intervals for a report to become due and
// be sent, and two for clock differences and commits.
const Grace = 4 * ReportInterval

const (
	expiryBatch     = 500
	expiryPause     = 500 * time.Millisecond // between batches: at most 1,000 sessions a second
	expiryPerRound  = 20_000                 // candidates per scan; the next scan finds the rest
	proposalTimeout = 10 * time.Second
	walkShare       = 50 // scans use at most 1/walkShare of one core
)

// ExpiryConfig holds the options of an Expiry.
type ExpiryConfig struct {
	Metrics *Metrics // nil means unregistered

	// IdleAfter is how long a session may be idle before it is suspended; 0 means half its TTL. It
	// should not be less than Grace or a third of the TTL, which is how often activity is reported.
	IdleAfter time.Duration

	local bool // the replica is a local store without a log, so batches are not throttled
}

// Expiry runs on the leader. It suspends idle sessions, ends expired sessions, closes the upstream
// sessions of ended sessions and purges tombstones. It has no state between terms.
type Expiry struct {
	replica raftnode.Replica
	actor   record.Principal // this node
	sealer  Sealer
	letGo   func(context.Context, *Live)
	c       ExpiryConfig
}

// NewExpiry returns a new Expiry. letGo closes the upstream sessions of a session that was not ended by its
// client (see Live.Attachments; Live.ID is empty). Its calls run concurrently, for at most 10 s per round.
func NewExpiry(replica raftnode.Replica, actor record.Principal, sealer Sealer, letGo func(context.Context, *Live), c ExpiryConfig) *Expiry {
	if c.Metrics == nil {
		c.Metrics = NewMetrics(nil)
	}
	return &Expiry{replica, actor, sealer, letGo, c}
}

// Run is the leader task for term (see raftnode.Node.LeaderTask). It runs the first round after
// ReportInterval, and then one round per configured cleanup interval until ctx is done. If a round
// fails, Run returns the error and should be called again later. Its proposals take effect only in
// term.
func (e *Expiry) Run(ctx context.Context, term raftnode.Term) error {
	clock, err := e.startClock(ctx)
	if err != nil {
		return err
	}
	left := endings{since: clock.now().Add(-endingsOverlap)}
	for pause := ReportInterval; ; {
		if wait.Sleep(ctx, pause) != nil {
			return nil
		}
		if pause, err = e.round(ctx, term, clock, &left); err != nil {
			return err
		}
	}
}

// A clock estimates log time between entries from a sample and the local time elapsed since. It may
// run behind, but it is never ahead by more than the drift of this machine's clock.
type clock struct {
	logTime  record.LogTime
	at       time.Time
	jumpedAt time.Time // last jump in log time; initially the start of the term
}

func (c *clock) now() record.LogTime { return c.logTime.Add(time.Since(c.at)) }

// advance moves the clock forward to t, if t is ahead of it.
func (c *clock) advance(t record.LogTime) {
	ahead := t.Sub(c.now())
	if ahead <= 0 {
		return
	}
	c.logTime, c.at = t, time.Now()
	if ahead > maxClockJump {
		c.jumpedAt = c.at
	}
}

// settled reports whether the nodes have had time to report their activity since the last jump.
func (c *clock) settled() bool { return time.Since(c.jumpedAt) >= Grace }

// startClock returns a clock set to the latest entry, which is no older than the start of the
// epoch.
func (e *Expiry) startClock(ctx context.Context) (*clock, error) {
	view, err := e.view(ctx)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	now := time.Now()
	return &clock{logTime: view.Meta().LogTime, at: now, jumpedAt: now}, nil
}

func (e *Expiry) view(ctx context.Context) (*fsm.View, error) {
	view, _, err := e.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	return view, err
}

// round scans the sessions once and acts on the findings. It returns the delay until the next
// round.
func (e *Expiry) round(ctx context.Context, term raftnode.Term, c *clock, left *endings) (pause time.Duration, err error) {
	began := time.Now()
	found, err := e.walk(ctx, c, left)
	took := time.Since(began)
	if !e.c.local {
		e.c.Metrics.walk.Set(took.Seconds())
	}
	if err != nil {
		return 0, err
	}
	if err := e.propose(ctx, term, found); err != nil {
		return 0, err
	}
	e.release(ctx, left)
	if found.full() {
		return expiryPause, nil
	}
	return max(found.interval, walkShare*took), nil
}

// findings is the result of a scan.
type findings struct {
	expired  []fsm.Expiry
	dead     []string
	idle     []*fsm.MoveSession
	interval time.Duration
}

func (f *findings) full() bool { return len(f.expired)+len(f.dead)+len(f.idle) >= expiryPerRound }

// walk scans all sessions. The state has no expiry index, because an index would add two writes to
// every touch. A scan loads only the leader and takes about two seconds per million sessions.
func (e *Expiry) walk(ctx context.Context, c *clock, left *endings) (findings, error) {
	view, err := e.view(ctx)
	if err != nil {
		return findings{}, err
	}
	defer view.Close()
	settings, err := view.SessionSettings(0)
	if err != nil {
		return findings{}, err
	}
	c.advance(view.Meta().LogTime)
	now, settled := c.now(), c.settled()
	found := findings{interval: time.Duration(settings.CleanupInterval) * time.Millisecond}
	left.begin(view.Meta().LogTime)
	for s, err := range view.Sessions(0, "") {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return findings{}, err
		}
		left.visit(&s)
		switch {
		case fsm.Purgeable(&s, settings, now):
			found.dead = append(found.dead, s.ID)
		case !settled: // a session that looks idle may be in use
		case s.State.Live() && s.Expires().Add(Grace) <= now:
			found.expired = append(found.expired, fsm.Expiry{ID: s.ID, SeenLastActive: s.LastActive})
		case s.State == record.Active && e.idle(&s, now):
			found.idle = append(found.idle, &fsm.MoveSession{ID: s.ID, To: record.Suspended, Reason: "idle", IfRevision: s.Revision})
		}
		if found.full() {
			break
		}
	}
	return found, nil
}

// idle reports whether s has been idle long enough to be suspended. A session with an open stream
// counts as active, because its node reports it.
func (e *Expiry) idle(s *record.Session, now record.LogTime) bool {
	after := e.c.IdleAfter
	if after == 0 {
		after = time.Duration(s.TTL) * time.Millisecond / 2
	}
	return s.LastActive.Add(after+Grace) <= now
}

// suspend suspends a batch of idle sessions with concurrent proposals, which the leader packs into
// a few entries. A session that was used or modified since the scan is left unchanged.
func (e *Expiry) suspend(ctx context.Context, term raftnode.Term, batch []*fsm.MoveSession) error {
	limited, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	var moves errgroup.Group
	moves.SetLimit(movesAtOnce)
	for _, move := range batch {
		moves.Go(func() error {
			_, err := e.replica.Propose(limited, raftnode.Request{Actor: e.actor, Term: uint64(term), Command: move})
			switch fault.Of(err) {
			case 0:
				e.c.Metrics.suspended.Inc()
			case fault.NotFound, fault.Precondition, fault.Conflict:
				return nil
			}
			return err
		})
	}
	err := moves.Wait()
	e.throttle(ctx)
	return err
}

// throttle pauses between two batches.
func (e *Expiry) throttle(ctx context.Context) {
	if e.c.local {
		return
	}
	_ = wait.Sleep(ctx, expiryPause)
}

// propose proposes the changes in found, one batch at a time.
func (e *Expiry) propose(ctx context.Context, term raftnode.Term, found findings) error {
	for len(found.expired) > 0 {
		n := min(len(found.expired), expiryBatch)
		changed, err := e.send(ctx, term, &fsm.ExpireSessions{Candidates: found.expired[:n]})
		if err != nil {
			return err
		}
		e.c.Metrics.expired.Add(float64(changed))
		found.expired = found.expired[n:]
	}
	for len(found.dead) > 0 {
		n := min(len(found.dead), expiryBatch)
		changed, err := e.send(ctx, term, &fsm.PurgeSessions{IDs: found.dead[:n]})
		if err != nil {
			return err
		}
		e.c.Metrics.purged.Add(float64(changed))
		found.dead = found.dead[n:]
	}
	for batch := range slices.Chunk(found.idle, expiryBatch) {
		if err := e.suspend(ctx, term, batch); err != nil {
			return err
		}
	}
	return nil
}

// send proposes one batch in term and then pauses. It returns the number of sessions that the state
// machine changed.
func (e *Expiry) send(ctx context.Context, term raftnode.Term, batch fsm.Command) (changed uint64, err error) {
	limited, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	receipt, err := e.replica.Propose(limited, raftnode.Request{Actor: e.actor, Term: uint64(term), Command: batch})
	if err != nil {
		return 0, err
	}
	counts, err := receipt.Outcome.Counts()
	if err != nil {
		return 0, fault.New(fault.Internal, "cannot decode the outcome of a session batch: %w", err)
	}
	e.throttle(ctx)
	return counts.Changed, nil
}
