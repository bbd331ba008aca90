// Package usage counts calls, stores the counts in the replicated state, and reports on them.
//
// Create a [Recorder] with [New], pass it each message that ends, and call Run. Run Maintain on the
// leader. A [History] computes totals, unused objects and the impact of a plan.
package usage

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

const (
	commitTimeout = 30 * time.Second // outlasts an election, during which a proposal is resent safely
	stopTimeout   = 2 * time.Second  // for the last commit; the last nodes of a cluster have no quorum
	maxGaps       = 100              // that wait for a commit; the last gap then grows
)

// Config holds the dependencies of a Recorder.
type Config struct {
	Actor  record.Principal // this node
	Dir    string           // the node's data directory
	Logger *slog.Logger
}

// A Recorder counts the calls of one node. It is safe for concurrent use.
type Recorder struct {
	replica  Replica
	mode     func() record.UsageMode
	snapshot func() *catalog.Snapshot
	c        Config
	grown    chan struct{} // capacity 1; the tally has its first count or a new token, or is half full
	flushes  chan chan error

	mu        sync.Mutex
	tally     tally
	tokenDays map[string]record.Day // the latest day that was counted for each token

	// Only Run uses these fields.
	since   time.Time
	applied record.LogTime  // of the replica, when the tally was empty
	unsent  []*fsm.AddUsage // from one tally
	gaps    []record.UsageGap
}

// A Replica is the state of a node, with the time by which its records expire.
type Replica interface {
	raftnode.Replica
	Now() time.Time
}

// New returns a Recorder. It starts no goroutines.
func New(replica Replica, mode func() record.UsageMode, snapshot func() *catalog.Snapshot, c Config) *Recorder {
	r := &Recorder{
		replica: replica, mode: mode, snapshot: snapshot,
		c: c, grown: make(chan struct{}, 1), flushes: make(chan chan error),
		tally: newTally(), tokenDays: make(map[string]record.Day), since: time.Now(),
	}
	r.readMarker()
	return r
}

// Changed processes state changes from this replica (see raftnode.Node.Watch). It does not block.
func (r *Recorder) Changed(changes []fsm.Change) {
	for _, c := range changes {
		if c.Kind == fsm.ChangedToken { // a new token can have the name of a revoked token
			r.mu.Lock()
			delete(r.tokenDays, c.Key)
			r.mu.Unlock()
		}
	}
}

// grew notifies Run of a new entry in the tally. r.mu must be held.
func (r *Recorder) grew() {
	if r.tally.from.IsZero() {
		r.tally.from = time.Now()
	} else if len(r.tally.counters) != maxCounters/2 {
		return
	}
	wait.Wake(r.grown)
}

// Flush returns after the calls that have ended on this node are committed.
func (r *Recorder) Flush(ctx context.Context) error {
	done := make(chan error, 1)
	select {
	case r.flushes <- done:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Run commits the counts periodically, on request, and once more when ctx is done. Only Run proposes,
// so that a canceled report cannot leave the outcome of a commit unknown.
func (r *Recorder) Run(ctx context.Context) error {
	commits, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var stopping sync.WaitGroup
	defer stopping.Wait()
	defer cancel()
	stopping.Go(func() {
		defer cancel()
		select {
		case <-ctx.Done():
			_ = wait.Sleep(commits, stopTimeout)
		case <-commits.Done():
		}
	})
	if view, _, err := r.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any}); err == nil {
		r.applied = view.Meta().LogTime
		view.Close()
	}
	tick := time.NewTicker(fsm.UsageInterval)
	defer tick.Stop()
	for stopped := false; !stopped; {
		var err error
		select {
		case <-r.grown:
			if _, counters := r.pending(); counters >= maxCounters/2 || r.hasExpiringToken(ctx) {
				err = r.commit(commits, false)
			}
		case done := <-r.flushes:
			done <- r.commit(commits, true)
		case <-tick.C:
			err = r.commit(commits, false)
		case <-ctx.Done():
			stopped, err = true, r.commit(commits, false)
		}
		if err != nil {
			r.c.Logger.Info("cannot commit usage counts", "err", err)
		}
		r.writeMarker()
	}
	return nil
}

// hasExpiringToken reports whether the tally has the use of a token that expires too soon for status to learn of
// that use from the next commit.
func (r *Recorder) hasExpiringToken(ctx context.Context) bool {
	r.mu.Lock()
	names := slices.Collect(maps.Keys(r.tally.tokens))
	r.mu.Unlock()
	view, _, err := r.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return false
	}
	defer view.Close()
	return slices.ContainsFunc(names, func(name string) bool {
		t, _ := view.Token(0, name) // a revoked token has no expiry
		return t.Expires != 0 && t.Expires.Time().Sub(r.replica.Now()) < 2*fsm.UsageInterval
	})
}

// pending returns the time of the tally's first count, and its size.
func (r *Recorder) pending() (from time.Time, counters int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.tally.from, len(r.tally.counters)
}

// commit proposes all counts. An idle node proposes nothing, unless a report needs the history to start.
func (r *Recorder) commit(ctx context.Context, forReport bool) error {
	if err := r.send(ctx); err != nil {
		return err
	}
	if err := r.prepare(ctx, forReport); err != nil {
		return err
	}
	return r.send(ctx)
}

// prepare turns the tally into r.unsent.
func (r *Recorder) prepare(ctx context.Context, forReport bool) error {
	view, _, err := r.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	history, err := view.UsageHistory(0)
	if err != nil {
		return err
	}
	r.mu.Lock()
	t := r.tally
	r.tally = newTally()
	r.mu.Unlock()
	applied := r.applied
	r.applied = view.Meta().LogTime
	if r.unsent = t.commands(view, applied); len(r.unsent) == 0 && (len(r.gaps) > 0 || forReport && history.Since == 0) {
		r.unsent = []*fsm.AddUsage{{}}
	}
	return nil
}

// send proposes r.unsent. It retains a command that was certainly not applied. A command with an
// unknown outcome becomes a gap, because sending it again could count its calls twice.
func (r *Recorder) send(ctx context.Context) error {
	for len(r.unsent) > 0 {
		c := *r.unsent[0]
		c.Since, c.Gaps = record.LogTimeAt(r.since), slices.Clone(r.gaps)
		proposing, cancel := context.WithTimeout(ctx, commitTimeout)
		_, err := r.replica.Propose(proposing, raftnode.Request{Actor: r.c.Actor, Command: &c})
		cancel()
		switch fault.Of(err) {
		case 0:
			r.unsent, r.gaps = slices.Delete(r.unsent, 0, 1), nil
			continue
		case fault.OutcomeUnknown, fault.Internal, fault.Invalid, fault.TooLarge:
			r.unsent = slices.Delete(r.unsent, 0, 1)
			r.drop(&c)
		}
		return err
	}
	return nil
}

func (r *Recorder) drop(c *fsm.AddUsage) {
	r.mu.Lock()
	clear(r.tokenDays)
	r.mu.Unlock()
	switch now := record.LogTimeAt(time.Now()); {
	case c.From == 0: // it had no counts
	case len(r.gaps) == maxGaps:
		r.gaps[maxGaps-1].To = now
	default:
		r.gaps = append(r.gaps, record.UsageGap{From: c.From, To: now, Reason: record.GapDropped, Node: r.c.Actor.Subject})
	}
}
