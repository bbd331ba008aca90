package access

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// A Node provides the replicated rules. *raftnode.Node implements it.
type Node interface {
	raftnode.Replica
	// Staleness returns an upper bound on the age of the replica.
	Staleness() time.Duration
	// Removed reports whether the replica receives no more changes.
	Removed() bool
	// IsOnlyVoter reports whether no change can commit without this node.
	IsOnlyVoter() bool
	// Now returns the cluster's time, even if this node's clock is wrong.
	Now() time.Time
	// CheckClock returns an error while this node's clock is wrong.
	CheckClock() error
	// ClockChanged returns a channel that is closed when Now jumps or the result of CheckClock changes.
	ClockChanged() <-chan struct{}
}

// Config holds the options of an Access.
type Config struct {
	Issuers map[string]string // IDs of the configured issuers, by name; a block applies under all of an issuer's IDs

	Registerer prometheus.Registerer // nil disables metrics
	Logger     *slog.Logger          // nil discards logs
}

// An Access maintains a node's current Policy. It is safe for concurrent use.
type Access struct {
	node       Node
	bind       func(*fsm.View, *exchange.Caller) error
	listedName record.NameLookup

	c   Config
	now atomic.Pointer[Policy]

	metrics *metrics
	denials denialLog

	mu            sync.Mutex
	watchers      []func()
	changed       map[fsm.Change]struct{} // changes that have not been loaded yet
	notifications uint64                  // counts change notifications
	read          uint64                  // value of told that the current Policy reflects
	attempt       chan struct{}           // closed when a load attempt ends
	failure       error                   // error from the last load attempt
	wake          chan struct{}           // capacity 1
	loaded        chan struct{}           // closed after the first successful load
}

// New returns an Access with an empty Policy, which behaves like a cluster without rules. Call Run
// to load the rules.
//
// bind completes a stored caller for RulesOut. listedName resolves listed tool names for patterns.
func New(node Node, bind func(*fsm.View, *exchange.Caller) error, listedName record.NameLookup, c Config) *Access {
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	a := &Access{
		node: node, bind: bind, listedName: listedName, c: c, metrics: newMetrics(c.Registerer),
		attempt: make(chan struct{}), wake: make(chan struct{}, 1), loaded: make(chan struct{}), notifications: 1, changed: fullReload(),
	}
	a.now.Store(new(Policy))
	return a
}

// fullReload returns a change set that forces a full reload.
func fullReload() map[fsm.Change]struct{} {
	return map[fsm.Change]struct{}{{Kind: fsm.ChangedAll}: {}}
}

// Now returns this node's current Policy.
func (a *Access) Now() *Policy { return a.now.Load() }

// Watch registers f to be called whenever the Policy is replaced and whenever Fresh starts or stops
// returning an error. f must not block.
func (a *Access) Watch(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.watchers = append(a.watchers, f)
}

func (a *Access) notifyWatchers() {
	a.mu.Lock()
	watchers := a.watchers
	a.mu.Unlock()
	for _, f := range watchers {
		f()
	}
}

// maxChanged is the maximum number of changes to load individually. More changes cause a full
// reload.
const maxChanged = 10_000

// Changed processes state changes from this replica (see raftnode.Node.Watch). It does not block.
func (a *Access) Changed(changes []fsm.Change) {
	a.mu.Lock()
	defer a.mu.Unlock()
	ours := false
	for _, c := range changes {
		switch c.Kind {
		case fsm.ChangedAddress: // a load in progress may add a block of the address
			if ours || a.read != a.notifications || a.Now().blocksAddress(c.Key) {
				ours, a.changed[fsm.Change{Kind: c.Kind}] = true, struct{}{}
			}
		case fsm.ChangedDirectoryUser, fsm.ChangedIssuer, fsm.ChangedAccess, fsm.ChangedRole, fsm.ChangedGrant, fsm.ChangedBlock, fsm.ChangedAll:
			ours = true
			if a.changed[c] = struct{}{}; len(a.changed) > maxChanged {
				a.changed = fullReload()
			}
		}
	}
	if !ours {
		return
	}
	a.notifications++
	wait.Wake(a.wake)
}

const (
	rereadAfter         = time.Second // delay after a failed load
	expiryCheckInterval = time.Minute // between expiry checks, in case the clock was adjusted
	ageEvery            = time.Second // minimum time between staleness checks
)

// Run loads the rules and then applies each change, until ctx is done. Rules expire according to
// the cluster's time.
func (a *Access) Run(ctx context.Context) error {
	read, old, clockChanged := true, false, a.node.ClockChanged()
	for {
		var failed bool
		if read {
			if err := a.reread(ctx); err != nil && ctx.Err() == nil {
				failed = true
				a.c.Logger.Warn("cannot read the access rules; keeping the current rules", "err", err)
			}
		}
		rules := a.Now()
		if now := record.LogTimeAt(a.node.Now()); rules.ends != 0 && rules.ends <= now {
			rules = rules.from(now)
			a.now.Store(rules)
			a.notifyWatchers()
		}
		if tooOld := a.Fresh() != nil; tooOld != old {
			old = tooOld
			a.notifyWatchers()
		}
		wait := expiryCheckInterval
		if rules.ends != 0 {
			wait = min(wait, max(rules.ends.Time().Sub(a.node.Now()), time.Millisecond))
		}
		if limit := a.maxStaleness(); limit != 0 {
			wait = min(wait, max(limit-a.node.Staleness(), ageEvery))
		}
		if failed {
			wait = min(wait, rereadAfter)
		}
		timer := time.NewTimer(wait)
		select {
		case <-a.wake:
			read = true
		case <-timer.C:
			read = failed
		case <-clockChanged: // rules that had expired can apply again
			clockChanged = a.node.ClockChanged()
			a.Changed([]fsm.Change{{Kind: fsm.ChangedAll}})
		case <-ctx.Done():
			timer.Stop()
			return nil
		}
		timer.Stop()
	}
}

func (a *Access) reread(ctx context.Context) error {
	a.mu.Lock()
	until, changed := a.notifications, a.changed
	if a.read == until { // the previous load already covered this wakeup
		a.mu.Unlock()
		return nil
	}
	a.changed = make(map[fsm.Change]struct{})
	a.mu.Unlock()
	old := a.Now()
	p, err := a.load(ctx, changed)
	if err == nil {
		a.now.Store(p)
	}
	a.mu.Lock()
	if a.failure = err; err != nil {
		a.changed = fullReload()
	} else {
		if a.read == 0 {
			close(a.loaded)
		}
		a.read = until
	}
	close(a.attempt)
	a.attempt = make(chan struct{})
	a.mu.Unlock()
	if err == nil && p != old {
		a.notifyWatchers()
	}
	return err
}

func (a *Access) load(ctx context.Context, changed map[fsm.Change]struct{}) (*Policy, error) {
	view, _, err := a.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	now := record.LogTimeAt(a.node.Now())
	var p *Policy
	if slices.ContainsFunc(slices.Collect(maps.Keys(changed)), func(c fsm.Change) bool { return c.Kind == fsm.ChangedAll }) {
		if p, err = PolicyOf(view, now); err == nil {
			p.standings, err = loadStandings(view)
		}
	} else {
		for c := range changed {
			if c.Kind != fsm.ChangedDirectoryUser {
				continue
			}
			if err := a.Now().standings.update(view, c.Key); err != nil {
				return nil, err
			}
			delete(changed, c)
		}
		if len(changed) == 0 { // no rule has changed
			return a.Now(), nil
		}
		p, err = a.Now().with(view, changed, now)
	}
	if err != nil {
		return nil, err
	}
	p.listed = a.listedName
	return p, p.implyBlocks(view, a.c.Issuers)
}

// Current waits until the Policy includes every change reported before the call, and returns it.
// The Policy is therefore at least as new as any state that the caller read earlier. On error,
// Current also returns the Policy that Now would return.
func (a *Access) Current(ctx context.Context) (*Policy, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for until := a.notifications; a.read < until; {
		attempt := a.attempt
		a.mu.Unlock()
		_ = wait.For(ctx, attempt)
		a.mu.Lock()
		if err := cmp.Or(ctx.Err(), a.failure); err != nil {
			return a.Now(), fault.New(fault.Unavailable, "the access rules on this node are out of date: %w", err).
				WithHint("use another node, or try again later")
		}
	}
	return a.Now(), nil
}

// Ready waits until the rules are first loaded or ctx is done. Until then, Now returns a Policy
// that is too permissive.
func (a *Access) Ready(ctx context.Context) error {
	select {
	case <-a.loaded:
		return nil
	case <-ctx.Done():
		a.mu.Lock()
		defer a.mu.Unlock()
		return errors.Join(a.failure, ctx.Err())
	}
}

// IsBlocked reports whether a block or a deactivation applies to c. It does not read the store.
func (a *Access) IsBlocked(c *exchange.Caller) bool { return a.Now().Blocked(c) != nil }

// Lockout calls Policy.Lockout on the current rules.
func (a *Access) Lockout(c *exchange.Caller) exchange.Lockout { return a.Now().Lockout(c) }

// Scopes calls Policy.Scopes on the current rules.
func (a *Access) Scopes() []string { return a.Now().Scopes() }

func (a *Access) maxStaleness() time.Duration {
	return time.Duration(a.Now().Settings.WithDefaults().MaxStaleness) * time.Millisecond
}

// Fresh returns fault.Stale if this node has been out of contact with the leader for longer than
// max_staleness, or was removed, because its rules could have been revoked. The only voter misses no
// change, so it stays fresh while it starts and after its machine was suspended. Fresh is cheap enough
// to call for every request.
func (a *Access) Fresh() error {
	if a.node.Removed() {
		return fault.New(fault.Stale, "this node was removed from the cluster").WithHint("use another node, and remove this node from the load balancer")
	}
	if limit := a.maxStaleness(); limit != 0 && a.node.Staleness() > limit && !a.node.IsOnlyVoter() {
		return fault.New(fault.Stale, "this node has had no contact with the leader since it started, or for longer than max_staleness (%v)", limit).
			WithHint("use another node, or try again later; an administrator can find the unreachable nodes with: mcpraft status")
	}
	return a.node.CheckClock()
}
