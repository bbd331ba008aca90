package ratelimit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// A Node is the cluster interface that Limits needs. *raftnode.Node implements it.
type Node interface {
	raftnode.Replica
	Watch(func(changes []fsm.Change))
	Handle(op uint16, h peer.Handler)
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
	peer.LeaderCaller
	Leader() (node, addr string, ok bool)
	Status() raftnode.Status
	Now() time.Time
	LeaderTask(name string, run func(ctx context.Context, term raftnode.Term) error)
}

// Config holds the options of a Limits.
type Config struct {
	Self  string           // name of this node
	Actor record.Principal // this node

	Registerer prometheus.Registerer // nil disables metrics
	Logger     *slog.Logger          // nil discards logs
}

// Limits enforces the cluster's rate limits and quotas on one node. It is safe for concurrent use.
type Limits struct {
	node Node

	c          Config
	log        *slog.Logger
	metrics    *metrics
	listed     record.NameLookup
	startedAt  time.Time
	plans      atomic.Pointer[plans]
	wake       chan struct{} // capacity 1; signals that the limits changed
	urgent     chan struct{} // capacity 1; see hurry
	loaded     chan struct{} // closed after the first successful load
	loading    sync.Mutex    // prevents older limits from replacing newer ones
	persisting chan struct{} // capacity 1; prevents older usage from replacing newer usage
	waiters    atomic.Uint64 // the latest waiter.serial

	mu       sync.Mutex // guards the fields below
	m        machine
	resting  bool // Run waits longer than tickEvery
	links    map[string]*link
	incoming map[string]stream // latest incoming stream, by node
	full     time.Time         // when "too many counts" was last logged
}

// New returns a Limits. It registers the peer operations, the leader task and a state watcher with
// node.
//
// listedName resolves listed tool names for patterns.
func New(node Node, listedName record.NameLookup, c Config) *Limits {
	l := &Limits{
		node: node, listed: listedName,
		c: c, log: cmp.Or(c.Logger, slog.New(slog.DiscardHandler)), metrics: newMetrics(c.Registerer), startedAt: time.Now(),
		wake: make(chan struct{}, 1), urgent: make(chan struct{}, 1), loaded: make(chan struct{}), persisting: make(chan struct{}, 1),
		links: make(map[string]*link), incoming: make(map[string]stream),
	}
	l.m = machine{self: c.Self, serial: rand.Uint64() >> 1, queues: make(map[string]queue), send: l.send, log: func(what string, args ...any) { l.log.Warn(what, args...) }}
	l.plans.Store(new(plans))
	l.serve()
	node.Watch(l.changed)
	node.LeaderTask("limits", l.lead)
	return l
}

// changed wakes Run if changes affect any limit.
func (l *Limits) changed(changes []fsm.Change) {
	if !slices.ContainsFunc(changes, func(c fsm.Change) bool { return c.Kind == fsm.ChangedLimit || c.Kind == fsm.ChangedAll }) {
		return
	}
	wait.Wake(l.wake)
}

// Intervals of periodic work.
const (
	rereadAfter        = time.Second // after a failed load
	tickEvery          = 20 * time.Millisecond
	memberPollInterval = time.Second // between membership checks
	releaseTimeout     = time.Second // how long a stopping node waits for the other nodes
)

// Run loads the limits, reloads them after each change, and exchanges messages with the other nodes
// until ctx is done. It then returns this node's unused quota, which takes at most a second.
func (l *Limits) Run(ctx context.Context) error {
	defer l.at(func(*machine) { clear(l.links) }) // so that the next Run starts their goroutines again
	var all supervise.Crew
	defer all.Wait()
	sending, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	tick := time.NewTicker(tickEvery)
	defer tick.Stop()
	var looked, reread, last time.Time
	l.changed([]fsm.Change{{Kind: fsm.ChangedAll}}) // also after a restart, which can have interrupted a load
	for {
		read := false
		select {
		case <-l.wake:
			read = true
		case <-l.urgent:
		case <-tick.C:
			read = !reread.IsZero() && time.Since(reread) > rereadAfter
		case <-ctx.Done():
			l.release(sending)
			return nil
		}
		if read {
			reread = time.Time{}
			if err := l.Load(ctx); err != nil && ctx.Err() == nil {
				l.log.Warn("cannot read the rate limits; keeping the current rate limits", "err", err)
				reread = time.Now()
			}
		}
		if time.Since(looked) > memberPollInterval-tickEvery { // the previous tick can have been late
			looked = time.Now()
			l.maintainLinks(sending, &all)
		}
		var next time.Duration
		l.at(func(m *machine) {
			m.tick(time.Since(last))
			next = m.nextTick()
			l.resting = next > tickEvery
		})
		if last = time.Now(); next == sweepPeriod { // together with the other idle work of the process
			next = aligned.Next(next)
		}
		tick.Reset(next)
	}
}

// release returns this node's unused quota. On the leader, it also persists usage, because this node can be
// the last that has it in memory.
func (l *Limits) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	var term raftnode.Term
	for done := false; ; {
		l.at(func(m *machine) {
			m.tick(0)
			if done, term = m.release(), 0; m.lead != nil {
				term = raftnode.Term(m.lead.term)
			}
		})
		if done {
			break
		}
		if wait.Sleep(ctx, tickEvery) != nil {
			l.log.Warn("cannot confirm the return of unused rate limit quota; it can stay counted until its window ends", "timeout", releaseTimeout.String())
			return
		}
	}
	if term == 0 {
		return
	}
	if err := l.persistUsage(ctx, term); err != nil {
		l.log.Warn("cannot persist the latest quota usage; if all nodes stop, its calls can be admitted again", "err", err)
	}
}

// at locks the machine, updates its clock, and calls do.
func (l *Limits) at(do func(m *machine)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.settime()
	do(&l.m)
	l.hurry()
}

// hurry wakes Run if it rests while the machine is urgent. l.mu must be held.
func (l *Limits) hurry() {
	if l.resting && l.m.isUrgent() {
		l.resting = false
		wait.Wake(l.urgent)
	}
}

func (l *Limits) settime() {
	l.m.now, l.m.wall = time.Since(l.startedAt)+time.Second, time.Duration(l.node.Now().UnixNano())
}

// Load applies the limits of this replica before it returns. Run calls it after each change.
func (l *Limits) Load(ctx context.Context) error {
	l.loading.Lock()
	defer l.loading.Unlock()
	view, _, err := l.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	old, rules := l.plans.Load(), make(map[string]*rule)
	for r, err := range view.Limits(0, "") {
		if err != nil {
			return err
		}
		rules[r.Name] = newRule(r)
		for _, known := range old.rules {
			if known.Name == r.Name && known.Revision == r.Revision {
				rules[r.Name] = known
			}
		}
	}
	l.use(rules)
	select {
	case <-l.loaded:
	default:
		close(l.loaded)
	}
	return nil
}

func (l *Limits) use(rules map[string]*rule) {
	l.at(func(m *machine) { m.configure(rules, m.voters, m.members) })
	l.plans.Store(newPlans(rules))
}

// Ready waits until the limits are first loaded or ctx is done. Until then, Take admits every call.
func (l *Limits) Ready(ctx context.Context) error {
	select {
	case <-l.loaded:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("the rate limits are not loaded: %w", ctx.Err())
	}
}

// Taken records the quota that an admitted call consumed.
type Taken struct {
	l       *Limits
	t       acquisition
	backing [2]*lease // backing array for t.from, which usually fits
	nearest exchange.Limit
}

// Nearest returns the state of the call's limit that is closest to being exhausted.
func (t *Taken) Nearest() exchange.Limit { return t.nearest }

// GiveBack refunds a call that never reached the upstream.
func (t *Taken) GiveBack() {
	t.l.at(func(m *machine) { m.refund(&t.t) })
}

// Take counts c against every matching limit. If it returns an error, which is a *Refused or the
// error of ctx, c counts against none. If no limit matches, Take returns nil, nil. If this node
// must first ask the leader for a lease, Take blocks for up to about a second.
func (l *Limits) Take(ctx context.Context, c *Call) (*Taken, error) { return l.take(ctx, c, nil) }

// take implements Take, and one attempt of Wait if w is not nil.
func (l *Limits) take(ctx context.Context, c *Call, w *waiter) (*Taken, error) {
	p := l.plans.Load()
	if len(p.rules) == 0 {
		return nil, nil //nolint:nilnil // nothing was taken, and nothing is wrong
	}
	counts := p.of(c, l.listed)
	if len(counts) == 0 {
		return nil, nil //nolint:nilnil // likewise
	}
	t := &Taken{l: l}
	t.t.from, t.t.waiter = t.backing[:0], w
	l.mu.Lock()
	l.settime()
	for i := range counts {
		n := &counts[i]
		a := n.lease
		if a == nil || a.removed || a.rule != n.rule {
			if a = l.m.leaseFor(n.rule, n.id); a == nil {
				if l.tooMany(n.rule) {
					l.mu.Unlock()
					return nil, l.reject(exchange.Limit{Name: n.rule.Name, Limit: n.rule.Limit.Limit, Window: n.rule.length(), Reset: maxRetryDelay}, tooMany, false)
				}
				continue
			}
			n.lease = a
		}
		t.t.from = append(t.t.from, a)
	}
	if !l.m.take(&t.t) {
		ended := make(chan struct{})
		t.t.wake = func() { close(ended) }
		l.hurry()
		l.mu.Unlock()
		waiting := trace.Wait(ctx, "the leader's count of a limit")
		_ = wait.For(ctx, ended)
		waiting.End()
		l.mu.Lock()
		l.settime()
		if !t.t.ended {
			l.m.dequeue(&t.t)
			t.t.ended = true
			l.mu.Unlock()
			return nil, context.Cause(ctx)
		}
	}
	defer l.mu.Unlock()
	if no := t.t.rejectedBy; no != nil {
		why := UsedUp
		if t.t.leaderless {
			why = noLeader
		}
		s := l.m.state(no)
		return nil, l.reject(s, why, l.canWait(c, &t.t, s))
	}
	if len(t.t.from) > 0 {
		t.nearest = l.m.nearest(t.t.from)
	}
	return t, nil
}

// tooMany records that there is no capacity for another count, and reports whether to reject the
// call.
func (l *Limits) tooMany(r *rule) bool {
	l.metrics.uncounted.WithLabelValues(r.Name).Inc()
	if time.Since(l.full) > time.Minute {
		l.full = time.Now()
		l.log.Warn("too many rate limit counters; additional calls are allowed without counting, or rejected if their rate limit requires it", "limit", r.Name, "counts", maxCounts)
	}
	return r.Refuse
}

// Values of Refused.Why.
const (
	UsedUp   = "used_up"
	noLeader = "no_leader"
	tooMany  = "too_many_counts"
)

// A Refused is the error for a call that a limit rejects.
type Refused struct {
	exchange.Limit
	Why     string // used_up, no_leader (leader unreachable) or too_many_counts (table full)
	CanWait bool   // the rejection is not final; see Limits.Wait
	fault   *fault.Error
}

func (l *Limits) reject(s exchange.Limit, because string, canWait bool) *Refused {
	if !canWait {
		l.metrics.rejected.WithLabelValues(s.Name).Inc()
	}
	text := "rate limit %s: reached the limit of %d calls per %v, try again in %v"
	switch because {
	case noLeader:
		text = "rate limit %s: cannot reach the leader to check the quota of %d calls per %v, try again in %v"
	case tooMany:
		text = "rate limit %s: too many callers to track %d calls per %v for each, try again in %v"
	}
	return &Refused{s, because, canWait, fault.New(fault.Quota, text, s.Name, s.Limit, s.Window, s.Reset.Round(time.Millisecond)).
		WithDetail("limit", s.Name).After(s.Reset)}
}

// Doubt returns why the named limit applies to a caller whom its subjects do not certainly include, or "".
func (l *Limits) Doubt(name string, c *exchange.Caller) string { return c.Doubt(l.Subjects(name)...) }

// Subjects returns the subjects of the named limit. The caller must not change the result.
func (l *Limits) Subjects(name string) []record.Subject {
	for _, r := range l.plans.Load().rules {
		if r.Name == name {
			return r.subjects
		}
	}
	return nil
}

func (r *Refused) Error() string { return r.fault.Error() }
func (r *Refused) Unwrap() error { return r.fault }

// RefusedOf returns the *Refused in err's chain, or nil.
func RefusedOf(err error) *Refused {
	r, _ := errors.AsType[*Refused](err)
	return r
}
